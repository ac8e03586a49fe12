import Testing

@testable import KraftHTTP

/// Parses the text whole and byte by byte, and expects the same of both.
private func parse(_ text: String, _ kind: HTTPParser.Kind = .requests) -> ParsedMessage? {
    let whole = ParsedMessage(Array(text.utf8), kind)
    let cut = ParsedMessage(Array(text.utf8), kind, partSize: 1)
    #expect(whole?.summary == cut?.summary)
    return whole
}

/// Whether the parser fails on these bytes, without waiting for more.
private func fails(_ text: String, _ kind: HTTPParser.Kind = .requests) -> Bool {
    var parser = HTTPParser(kind)
    let event = Array(text.utf8).withUnsafeBytes { bytes in
        var bytes = bytes
        let first = parser.parse(&bytes)
        return first == .head ? parser.parse(&bytes) : first
    }
    return event == .failed && parse(text, kind) == nil
}

private let put = "PUT /a HTTP/1.1\r\n"
private let chunked = put + "Transfer-Encoding: chunked\r\n\r\n"

@Suite("The parser of HTTP")
struct HTTPParserTests {
    @Test(
        "a head that leaves the body's length in doubt is refused",
        arguments: [
            "Content-Length: 1\r\nTransfer-Encoding: chunked",
            "Transfer-Encoding: chunked\r\nContent-Length: 1",
            "Transfer-Encoding:\r\nContent-Length: 1", "Content-Length: 1\r\ncontent-length: 1",
            "Content-Length: 1, 1", "Content-Length: +1", "Content-Length: -1", "Content-Length:",
            "Content-Length: 0x1", "Content-Length: 1 1", "Content-Length: 1a",
            "Content-Length: 9223372036854775808", "Content-Length: 18446744073709551617",
            "Transfer-Encoding: gzip", "Transfer-Encoding: xchunked",
            "Transfer-Encoding: chunked, gzip", "Transfer-Encoding: chunked, chunked",
            "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked",
            "Transfer-Encoding: a;b=\", chunked", "Content-Length : 1", "Content-Length\t: 1",
            " Content-Length: 1", "A: b\r\n Content-Length: 1", "A: b\nContent-Length: 1",
            "A: b\rContent-Length: 1", "A: b\r\r", "A: \0", "A: \u{7F}", ": b", "A", "É: b",
        ])
    func doubtfulHeads(fields: String) { #expect(fails(put + fields + "\r\n\r\n")) }

    @Test(
        "chunks that break the grammar are refused",
        arguments: [
            "\r\n", "x\r\n", "+1\r\n", "-1\r\n", "0x1\r\n", " 1\r\n", "1 \r\n", "1\n", "1\ra",
            "8000000000000000\r\n", "10000000000000001\r\n", "1;a\nb\r\n", "1;a=\"b\r\n",
            "1;a=\"b\\\"\r\n", "1;a=\"b\\\r\n", "1;a=(\r\n", "1\r\nab", "1\r\na\n", "1\r\na\rb",
            "0\r\n\n", "0\r\nA\r\n", "0\r\nA: b\r\n c\r\n", "0\r\nContent-Length: 1\r\n",
            "0\r\nTransfer-Encoding: chunked\r\n",
        ])
    func brokenChunks(body: String) { #expect(fails(chunked + body)) }

    @Test(
        "a first line that isn't HTTP is refused at once",
        arguments: [
            "\u{16}\u{03}\u{01}", "*1\r\n", "GET\r\n", " GET / HTTP/1.1\r\n", "GET a HTTP/1.1\r\n",
            "GET\t/ HTTP/1.1\r\n", "GET /a b HTTP/1.1\r\n", "GET /é HTTP/1.1\r\n",
            "GET / HTTP/1.1 \r\n", "GET / HTTP/1.11\r\n", "GET / http/1.1\r\n", "GET / HTTP/1.1\n",
            "PRI * HTTP/2.0\r\n",
        ])
    func brokenRequestLines(line: String) { #expect(fails(line)) }

    @Test("a name may have the characters of a token, and no others")
    func tokens() {
        let accepted = (UInt8.min...UInt8.max).filter { byte in
            let bytes = Array((put + "a").utf8) + [byte] + Array("b: c\r\n\r\n".utf8)
            return ParsedMessage(bytes, .requests)?.head.name(at: 0).utf8.count == 3
        }
        #expect(
            String(decoding: accepted, as: UTF8.self)
                == "!#$%&'*+-.0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ^_`abcdefghijklmnopqrstuvwxyz|~")
    }

    @Test("a value may have any byte but a control character, at any place", arguments: 0..<8)
    func valueBytes(place: Int) {
        let refused = (UInt8.min...UInt8.max).filter { byte in
            var value = [UInt8](repeating: 0xFF, count: 24)
            value[8 + place] = byte
            let bytes = Array((put + "a:").utf8) + value + Array("\r\n\r\n".utf8)
            return ParsedMessage(bytes, .requests) == nil
        }
        #expect(refused == Array(0...8) + Array(10...31) + [127])
    }

    @Test(
        "unusual requests whose meaning is clear are understood",
        arguments: [
            "\r\n\nPUT /a HTTP/1.1\r\nContent-Length: 2\r\n\r\nhi",
            "PUT  /a  HTTP/1.1\r\ncontent-LENGTH:\t002 \r\n\r\nhi",
            "PUT /a HTTP/2.0\r\nContent-Length: 2\r\n\r\nhi",
            "PUT /a\r\nContent-Length: 2\r\n\r\nhi",
            put + "Connection: upgrade\r\nUpgrade: h2c\r\nContent-Length: 2\r\n\r\nhi",
            put + "Transfer-Encoding: identity, Chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
            chunked + "01 ; a = \"b;\\\"\";c\r\nh\r\n1\r\ni\r\n000;d\r\nKraft-Session: s\r\n\r\n",
        ])
    func unusualRequests(text: String) throws {
        let message = try #require(parse(text + "GET"))
        #expect(message.head.method == .put && message.head.target == "/a")
        #expect(message.bodyText == "hi" && message.restCount == 3)
        #expect(message.head["kraft-session"] == nil)
    }

    @Test("chunks in HTTP/1.0 end the connection, because a proxy may have misread them")
    func chunksInVersion10() {
        let head = "PUT /a HTTP/1.0\r\nConnection: x, Keep-Alive\r\n"
        #expect(parse(head + "\r\n")?.head.isKeptAlive == true)
        #expect(
            parse(head + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n")?.head.isKeptAlive == false)
    }

    @Test("heads, empty lines, the lines of chunks and trailers have limits")
    func limits() {
        func field(_ count: Int) -> String { "A:\(String(repeating: "a", count: count - 4))\r\n" }
        let limit = HTTPParser.headSizeLimitBytes
        #expect(parse(put + field(limit - put.utf8.count - 2) + "\r\n") != nil)
        #expect(fails(put + field(limit - put.utf8.count - 1) + "\r\n"))
        #expect(parse(put + String(repeating: field(85), count: 1_000) + "\r\n") != nil)
        #expect(fails(put + String(repeating: field(4), count: 1_001)))
        #expect(fails(String(repeating: "\n", count: limit + 1)))
        #expect(fails(chunked + String(repeating: "0", count: HTTPParser.chunkLineLimitBytes)))
        #expect(fails(chunked + "0\r\n" + String(repeating: field(64), count: limit / 64 + 1)))
    }

    @Test("a response ends where its status, its fields or the connection say")
    func responses() {
        for (text, body, restCount, isKeptAlive) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi!", "hi", 1, true),
            (
                "HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n!", "hi", 1,
                true
            ),
            ("HTTP/1.1 200\r\n\r\nhi!", "hi!", 0, false),
            ("HTTP/1.1 100 Continue\r\n\r\nhi!", "", 3, true),
            ("HTTP/1.1 204 No Content\r\n\r\nhi!", "", 3, true),
            ("HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\nhi!", "", 3, true),
        ] {
            let message = parse(text, .responses)
            #expect(message?.bodyText == body && message?.restCount == restCount, "\(text)")
            #expect(message?.head.isKeptAlive == isKeptAlive, "\(text)")
        }
        #expect(parse("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nhi", .responses) == nil)
        for line in ["HTTP/1.1 20 OK", "HTTP/1.1 2000", "HTTP/1.1 099", "HTTP/1.1 200OK", "+OK"] {
            #expect(fails(line + "\r\n", .responses), "\(line)")
        }
    }

    @Test("the response to HEAD has no body, whatever its head says")
    func responseToHead() {
        var reader = HTTPResponseReader()
        reader.expect(bodiless: true)
        Array("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n".utf8).withUnsafeBytes {
            reader.receive($0)
        }
        let events = [reader.next(), reader.next()]
        #expect(events == [.head, .end])
    }
}

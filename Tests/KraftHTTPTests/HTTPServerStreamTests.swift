import Testing

@testable import KraftHTTP

/// Gives a stream its bytes in parts of this size, and answers each request with what it was.
private func serve(_ text: String, partSize: Int = .max, limit: Int = 100) -> String {
    serve(Array(text.utf8), partSize: partSize, limit: limit)
}

private func serve(_ bytes: [UInt8], partSize: Int = .max, limit: Int = 100) -> String {
    var stream = HTTPServerStream()
    var rest = bytes[...]
    while !rest.isEmpty, !stream.isEnding {
        let part = Array(rest.prefix(partSize))
        rest = rest.dropFirst(part.count)
        part.withUnsafeBytes { stream.receive($0) }
        drain(&stream, limit: limit)
    }
    return String(decoding: stream.output, as: UTF8.self)
}

private func drain(_ stream: inout HTTPServerStream, limit: Int) {
    func answer(_ stream: inout HTTPServerStream, _ status: Int, _ body: String) {
        stream.beginAnswer(status)
        stream.endHead(bodyCount: body.utf8.count, Array("A: b\r\n".utf8))
        stream.addBody(Array(body.utf8))
        stream.endAnswer()
    }
    while true {
        switch stream.next() {
        case .none: return
        case .head where stream.head.target == "/refused": answer(&stream, 404, "no")
        case .head: stream.collectBody(limit: limit)
        case .request:
            let body = String(decoding: stream.body, as: UTF8.self)
            answer(&stream, 200, "\(stream.head.methodName) \(stream.head.target) \(body)")
        case .tooLarge: answer(&stream, 413, "large")
        case .malformed: answer(&stream, 400, "bad")
        case .part: return
        }
    }
}

private func answer(_ status: String, _ body: String, _ more: String = "") -> String {
    "HTTP/1.1 \(status)\r\nContent-Length: \(body.utf8.count)\r\nA: b\r\n\(more)\r\n\(body)"
}

@Suite("A server's side of a connection")
struct HTTPServerStreamTests {
    private let three =
        "GET /a HTTP/1.1\r\nHost: x\r\n\r\n"
        + "PUT /b?c=d HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc"
        + "POST /e HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n1;x\r\n!\r\n0\r\nT: t\r\n\r\n"

    @Test("a target may name the host")
    func absoluteTargets() {
        for (target, path) in [
            ("http://h:1/a?b=c", "/a?b=c"), ("http://h", "/"), ("/a://b/c/d", "/a://b/c/d"),
        ] {
            let answer = serve("GET \(target) HTTP/1.1\r\nHost: x\r\n\r\n")
            #expect(answer.hasSuffix("\r\nGET \(path) "), "\(answer)")
        }
    }

    @Test("answered requests are forgotten, even if another one always waits")
    func steadyClient() {
        var stream = HTTPServerStream()
        let field = String(repeating: "x", count: 4_000)
        let request = Array("GET /a HTTP/1.1\r\nX: \(field)\r\n\r\n".utf8)
        var mostKept = 0
        for round in 0..<200 {
            request.withUnsafeBytes { stream.receive($0) }
            guard round > 0 else { continue }
            let head = stream.next()
            stream.collectBody(limit: 0)
            let end = stream.next()
            #expect(head == .head && end == .request)
            stream.beginAnswer(200)
            stream.endHead(bodyCount: 0, [])
            stream.endAnswer()
            mostKept = max(mostKept, stream.keptByteCount)
        }
        #expect(mostKept < 200_000)
    }

    @Test("answers requests in order, however their bytes come", arguments: [1, 2, 7, 50, .max])
    func inOrder(partSize: Int) {
        #expect(
            serve(three, partSize: partSize)
                == answer("200 OK", "GET /a ") + answer("200 OK", "PUT /b?c=d abc")
                + answer("200 OK", "POST /e hi!"))
    }

    @Test("a body over its limit is refused, and the next request still answered")
    func tooLarge() {
        let long = String(repeating: "x", count: 101)
        for body in [
            "Content-Length: 101\r\n\r\n\(long)",
            "Transfer-Encoding: chunked\r\n\r\n65\r\n\(long)\r\n0\r\n\r\n",
        ] {
            for partSize in [1, 64, Int.max] {
                let text = "PUT /a HTTP/1.1\r\n\(body)GET /b HTTP/1.1\r\n\r\n"
                #expect(
                    serve(text, partSize: partSize)
                        == answer("413 Content Too Large", "large") + answer("200 OK", "GET /b "))
            }
        }
    }

    @Test("a request that is refused by its head costs nothing but its own bytes")
    func refusedEarly() {
        let text =
            "PUT /refused HTTP/1.1\r\nContent-Length: 5\r\n\r\nabcdeGET /b HTTP/1.1\r\n\r\n"
        #expect(
            serve(text, partSize: 3) == answer("404 Not Found", "no") + answer("200 OK", "GET /b "))
        // More than is worth reading: the connection ends.
        let huge = "PUT /refused HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\nabc"
        #expect(serve(huge) == answer("404 Not Found", "no", "Connection: close\r\n"))
    }

    @Test("a client that expects 100 Continue gets it")
    func continues() {
        let text = "PUT /a HTTP/1.1\r\nExpect: 100-Continue\r\nContent-Length: 1\r\n\r\n"
        #expect(serve(text) == "HTTP/1.1 100 Continue\r\n\r\n")
        #expect(
            serve("GET /a HTTP/1.1\r\nExpect: 100-continue\r\n\r\n") == answer("200 OK", "GET /a "))
    }

    @Test("an HTTP/1.0 client doesn't get 100 Continue")
    func noContinueInVersion10() {
        let head = "PUT /a HTTP/1.0\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n"
        #expect(serve(head) == "")
        #expect(serve(head + "a") == answer("200 OK", "PUT /a a", "Connection: close\r\n"))
    }

    @Test("a body that is too large and then malformed is too large", arguments: [1, Int.max])
    func tooLargeThenMalformed(partSize: Int) {
        let text = "PUT /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nabc"
        #expect(serve(text, partSize: partSize, limit: 1).hasPrefix("HTTP/1.1 413"))
    }

    @Test("connections end when the client wants it, and by default in HTTP/1.0")
    func keepAlive() {
        let close = "Connection: close\r\n"
        #expect(
            serve("GET /a HTTP/1.1\r\n\(close)\r\nGET /b HTTP/1.1\r\n\r\n")
                == answer("200 OK", "GET /a ", close))
        #expect(serve("GET /a HTTP/1.0\r\n\r\n") == answer("200 OK", "GET /a ", close))
        let keep = "Connection: keep-alive\r\n"
        #expect(serve("GET /a HTTP/1.0\r\n\(keep)\r\n") == answer("200 OK", "GET /a ", keep))
    }

    @Test("no other protocol is offered, and HTTP/1.1 continues")
    func upgrade() {
        let text = "GET /a HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n"
        #expect(serve(text + text) == answer("200 OK", "GET /a ") + answer("200 OK", "GET /a "))
    }

    @Test("the answer to HEAD has no body")
    func head() {
        #expect(serve("HEAD /a HTTP/1.1\r\n\r\n") == answer("200 OK", "HEAD /a ").dropLast(8))
    }

    @Test("what isn't HTTP/1.1 is a bad request and the end")
    func malformed() {
        let texts = [
            "NONSENSE\r\n\r\n", "GET /a HTTP/9.9\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            "PUT /a HTTP/1.1\r\nContent-Length: many\r\n\r\n",
            "PUT /a HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n",
            "PUT /a HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
            "GET /a HTTP/1.1\r\nX: \(String(repeating: "a", count: 90_000))\r\n\r\n",
            "GET /a HTTP/1.1\r\n\(String(repeating: "X: a\r\n", count: 1_001))\r\n",
        ]
        for text in texts {
            for partSize in [64, Int.max] {
                #expect(
                    serve(text, partSize: partSize)
                        == answer("400 Bad Request", "bad", "Connection: close\r\n"),
                    "\(text.prefix(80))")
            }
        }
    }

    @Test("fields are found by name in any case; several of one name are one list")
    func fields() {
        var stream = HTTPServerStream()
        let text =
            "GET /a HTTP/1.1\r\nKraft-Session: s\r\nkraft-sequence: 1\r\nKRAFT-Sequence: 2\r\n\r\n"
        Array(text.utf8).withUnsafeBytes { stream.receive($0) }
        #expect(stream.next() == .head)
        #expect(stream.head["kraft-session"] == "s")
        #expect(stream.head["kraft-sequence"] == "1, 2")
        #expect(stream.head["kraft"] == nil)
        #expect(stream.head.hasName(at: 2, startingWith: "kraft-"))
    }

    @Test("a streamed body comes in parts")
    func streamed() {
        var stream = HTTPServerStream()
        func receive(_ text: String, _ stream: inout HTTPServerStream) {
            Array(text.utf8).withUnsafeBytes { stream.receive($0) }
        }
        receive("POST /a HTTP/1.1\r\nContent-Length: 5\r\n\r\nab", &stream)
        #expect(stream.next() == .head)
        stream.streamBody()
        #expect(stream.next() == .part)
        #expect(stream.takeBody() == Array("ab".utf8))
        #expect(stream.next() == .none)
        receive("cde", &stream)
        #expect(stream.next() == .request)
        #expect(stream.takeBody() == Array("cde".utf8))
    }
}

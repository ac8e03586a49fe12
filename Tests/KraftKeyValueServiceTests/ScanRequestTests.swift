import Foundation
import KraftMultiRaft
import Testing

@testable import KraftKeyValue
@testable import KraftKeyValueService
@testable import KraftServer

@Suite("Scans and expiry over HTTP")
struct ScanRequestTests {
    private func request(_ query: Substring) throws -> ScanRequest {
        try ScanRequest(QueryParameters(query, known: ScanRequest.parameters))
    }

    @Test("a range is given by its ends, by a prefix, or by both")
    func ranges() throws {
        func range(_ query: Substring) throws -> [String?] {
            let request = try request(query)
            return [request.start, request.end].map {
                $0.map { String(decoding: $0, as: UTF8.self) }
            }
        }
        #expect(try range("") == ["", nil])
        #expect(try range("start=&end=") == ["", nil])
        #expect(try range("start=a&end=b%2Fc") == ["a", "b/c"])
        #expect(try range("prefix=ab") == ["ab", "ac"])
        #expect(try range("prefix=ab&start=abx") == ["abx", "ac"])
        #expect(try range("prefix=ab&start=a&end=z") == ["ab", "ac"])
        #expect(try range("prefix=ab&end=abc") == ["ab", "abc"])
        #expect(try range("encoding=base64&start=YQ==&prefix=YQ==") == ["a", "b"])
        #expect(try range("start=a+b%2B&end=a%20c") == ["a b+", "a c"])
        for start in ["++/+", "%2B%2B%2F%2B"] {
            let request = try request("encoding=base64&start=\(start)")
            #expect(request.start == [0xFB, 0xEF, 0xFE])
        }
        #expect(try request("").limit == 1_000)
        #expect(try request("limit=10000").limit == 10_000)
    }

    @Test(
        "bad parameters name their field",
        arguments: [
            "limit=0", "limit=10001", "limit=", "limit=ten", "encoding=hex",
            "start=a&encoding=base64",
            "end=%25&encoding=base64",
        ])
    func refused(query: String) throws {
        let field = query.split(separator: "=")[0]
        #expect {
            try request(query[...])
        } throws: { error in
            guard let fault = error as? HTTPFault else { return false }
            return fault.status == 400 && fault.message.hasPrefix(field)
        }
    }

    /// The answer with one item, after which another key comes.
    private func answer(
        _ query: Substring, _ key: [UInt8], _ value: [UInt8], next: [UInt8] = Array("b".utf8)
    ) throws -> String {
        // A page as a store writes it.
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(UInt64(7))
        writer.writeBlob(key)
        writer.writeBlob(value)
        writer.write(UInt8(2))
        writer.writeBlob(next)
        var scan = KeyScan(start: [], end: nil, limit: 1, groupCount: 1)
        try writer.bytes.withUnsafeBytes { try scan.take($0, from: 0) }
        scan.advance()
        let answer = try request(query).answer(scan.items, next: scan.next)
        return String(decoding: answer.body, as: UTF8.self)
    }

    @Test("the answer is text, or base64 if that is asked for")
    func answers() throws {
        let key = Array("a\"".utf8)
        #expect(
            try answer("encoding=base64", key, [255])
                == #"{"items":[{"key":"YSI=","value":"/w==","version":7}],"next":"Yg=="}"#)
        #expect(
            try answer("", key, Array("v".utf8))
                == #"{"items":[{"key":"a\"","value":"v","version":7}],"next":"b"}"#)
        let empty = try request("").answer([], next: nil)
        #expect(String(decoding: empty.body, as: UTF8.self) == #"{"items":[],"next":null}"#)
    }

    @Test func `values of control characters end an answer early, and it says where to go on`()
        throws
    {
        let items = (0..<4).map {
            KeyScan.Item(
                key: [97 + $0], value: Array(repeating: 0, count: 400_000), version: LogIndex(1))
        }
        let body = try request("").answer(items, next: nil).body
        #expect(body.count < 5_000_000)
        #expect(String(decoding: body.suffix(11), as: UTF8.self) == #""next":"c"}"#)
    }

    @Test("one binary key or value doesn't spoil an answer of text")
    func binary() throws {
        let key = Array("a".utf8)
        #expect(
            try answer("", key, [255])
                == #"{"items":[{"key":"a","value":"/w==","version":7,"encoding":"base64"}],"#
                + #""next":"b"}"#)
        #expect(
            try answer("", [255], key)
                == #"{"items":[{"key":"/w==","value":"a","version":7,"key_encoding":"base64"}],"#
                + #""next":"b"}"#)
        #expect(try answer("", key, key, next: [255]).hasSuffix(#""next":"a\u0000"}"#))
        // No text leads to the second key only.
        #expect(throws: HTTPFault.self) { try answer("", [254], key, next: [255]) }
    }

    @Test("the first text behind any bytes")
    func textOrder() {
        let cases: [([UInt8], String?)] = [
            ([], "\0"), ([0x61], "a\0"), ([0x61, 0xFF], "b"), ([0x61, 0x80], "a\u{80}"),
            ([0xC3], "\u{C0}"), ([0xED, 0xA0], "\u{E000}"), ([0x62, 0xF4, 0x90], "c"),
            ([0xFF], nil), (Array("\u{10FFFF}".utf8) + [0xFF], nil),
        ]
        for (bytes, text) in cases { #expect(String(firstAfter: bytes) == text, "\(bytes)") }
    }

    @Test("who passes next on as start gets each key once, whatever the keys are")
    func walk() throws {
        let bytes: [UInt8] = [0x00, 0x61, 0x62, 0x80, 0xC3, 0xA9, 0xFF]
        var keys = bytes.map { [$0] }
        for first in bytes { keys += bytes.map { [first, $0] } }
        keys.sort { $0.lexicographicallyPrecedes($1) }
        // Sixteen keys in a row have no text between them.
        for limit in [16, 17, 25, 100] {
            var found: [[UInt8]] = []
            var start: String? = ""
            while let from = start {
                let query = "limit=\(limit)&start=\(PercentCoding.encode(from.utf8))"
                let request = try request(query[...])
                let rest = keys.filter { !$0.lexicographicallyPrecedes(request.start) }
                var writer = ByteWriter()
                for key in rest.prefix(limit) {
                    writer.write(UInt8(1))
                    writer.write(UInt64(7))
                    writer.writeBlob(key)
                    writer.writeBlob([UInt8]())
                }
                writer.write(UInt8(rest.count > limit ? 2 : 0))
                if rest.count > limit { writer.writeBlob(rest[limit]) }
                var scan = KeyScan(start: request.start, end: nil, limit: limit, groupCount: 1)
                try writer.bytes.withUnsafeBytes { try scan.take($0, from: 0) }
                scan.advance()
                let answer = try request.answer(scan.items, next: scan.next)
                let decoder = JSONDecoder()
                decoder.keyDecodingStrategy = .convertFromSnakeCase
                let page = try decoder.decode(Page.self, from: Data(answer.body))
                try #require(!page.items.isEmpty, "no end")
                found += page.items.map(\.bytes)
                start = page.next
            }
            #expect(found == keys)
        }
    }

    private struct Page: Decodable {
        struct Item: Decodable {
            var key: String
            var keyEncoding: String?

            var bytes: [UInt8] {
                keyEncoding == nil ? Array(key.utf8) : Array(Data(base64Encoded: key) ?? Data())
            }
        }

        var items: [Item]
        var next: String?
    }

    @Test("ttl_ms is at least 1, and a plain put has none")
    func timesToLive() throws {
        let key = try #require(KeyValueStore.Key("a"))
        func put(_ query: Substring) throws -> KeyRequest? {
            try TestRoutes.call(TestRoutes.request("PUT", "/v1/kv/a", query: query, body: [1]))?
                .work
        }
        #expect(
            try put("ttl_ms=5")
                == .write(.put(key, value: [1], expiry: .after(milliseconds: 5))))
        #expect(try put("") == .write(.put(key, value: [1])))
        for query in ["ttl_ms=0", "ttl_ms=-1", "ttl_ms="] {
            #expect(throws: HTTPFault.self) { try put(query[...]) }
        }
    }
}

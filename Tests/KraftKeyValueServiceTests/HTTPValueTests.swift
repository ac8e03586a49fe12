import Foundation
import KraftBodies
import KraftKeyValue
import KraftMultiRaft
import Testing

@testable import KraftHTTP
@testable import KraftKeyValueService
@testable import KraftServer

@Suite("Answers")
struct HTTPValueTests {
    @Test("percent-encoding gives back what went in, and refuses what is broken")
    func percentCoding() {
        let all = (0...255).map { UInt8($0) }
        #expect(PercentCoding.decode(PercentCoding.encode(all)) == all)
        #expect(PercentCoding.encode("a/b c~".utf8) == "a%2Fb%20c~")
        for text in ["%", "%4", "%4g", "a b", "\u{7F}", "é", "a\n"] {
            #expect(PercentCoding.decode(text) == nil)
        }
    }

    @Test("JSON escapes what it must and keeps 64-bit numbers exact")
    func json() throws {
        let json: JSON = [
            "a\"\\\n\u{1}": .unsigned(.max), "b": [.integer(.min), .null, true, .number(0.5)],
            "c": .number(.infinity), "é😀": "\u{2028}",
        ]
        #expect(
            json.text == #"{"a\"\\\n\u0001":18446744073709551615,"b":[-9223372036854775808,null,"#
                + #"true,0.5],"c":null,"é😀":"\u2028"}"#)
        #expect(throws: Never.self) {
            try JSONSerialization.jsonObject(with: Data(json.text.utf8))
        }
    }

    @Test("JSON with far more levels than any request has is refused")
    func deepJSON() throws {
        func body(levels: Int) -> [UInt8] {
            let (starts, ends) = (
                String(repeating: "[", count: levels), String(repeating: "]", count: levels)
            )
            return Array(#"{"a": \#(starts)1\#(ends)}"#.utf8)
        }
        _ = try JSON(parsing: body(levels: 5))
        #expect(throws: KraftError.self) { try JSON(parsing: body(levels: 33)) }
    }

    @Test("error codes have the documented statuses; unknown ones promise no effect")
    func statuses() {
        let expected: [(KraftError.Code, Int, String)] = [
            (.badRequest, 400, "bad_request"), (.notFound, 404, "not_found"),
            (.conflict, 409, "conflict"), (.tooLarge, 413, "too_large"),
            (.overloaded, 429, "overloaded"), (.notImplemented, 501, "not_implemented"),
            (.unavailable, 503, "unavailable"), (.outcomeUnknown, 504, "outcome_unknown"),
            (.staleRoute, 503, "unavailable"), (.storage, 503, "unavailable"),
            (.init(rawValue: "of_a_later_release"), 503, "unavailable"),
        ]
        for (code, status, text) in expected {
            let fault = HTTPFault(KraftError(code, "m"), address: { _ in nil })
            #expect(fault.status == status)
            #expect(fault.code == text)
        }
    }

    @Test("an error's body names code, message, leader and group")
    func errorBody() throws {
        let error = KraftError(
            .unavailable, "no quorum", group: GroupName("g"), leader: 2)
        let fault = HTTPFault(error, address: { $0 == 2 ? "10.0.0.2:7001" : nil })
        #expect(
            fault.json.text
                == #"{"error":{"code":"unavailable","message":"no quorum","#
                + #""leader":"10.0.0.2:7001","group":"g"}}"#)
        #expect(
            HTTPFault.badRequest("by: no").json.text
                == #"{"error":{"code":"bad_request","message":"by: no"}}"#)
    }

    @Test("only an overloaded node says when to come back")
    func retryAfter() {
        let shed = HTTPAnswer.fault(HTTPFault(.overloaded, "m"))
        #expect(shed.headers.contains { $0.name == "Retry-After" })
        let other = HTTPAnswer.fault(HTTPFault(.unavailable, "m"))
        #expect(!other.headers.contains { $0.name == "Retry-After" })
    }

    @Test("bodies are bounded before they are read")
    func bodies() throws {
        func check(_ field: String) throws {
            var stream = HTTPServerStream()
            let text = "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\n\(field)\r\n"
            Array(text.utf8).withUnsafeBytes { stream.receive($0) }
            #expect(stream.next() == .head)
            try RequestHead(stream.head, TestRoutes.table).checkBodyLength(stream.head)
        }
        let limit = KeyValueStore.valueSizeLimitBytes
        try check("Content-Length: \(limit)\r\n")
        try check("Transfer-Encoding: chunked\r\n")
        try check("")
        #expect { try check("Content-Length: \(limit + 1)\r\n") } throws: {
            ($0 as? HTTPFault)?.status == 413
        }
    }

    @Test("simple requests on keys are recognized without strings, and mean the same")
    func plainRequests() throws {
        for method in ["GET", "PUT", "DELETE", "POST", "HEAD"] {
            for target in [
                "/v1/kv/a", "/v1/kv/a%2Fb", "/v1/kv/a/b", "/v1/kv/", "/v1/kv/a?if_version=1",
                "/v1/kv/~!#", "/v1/groups", "/v1/kv/\(String(repeating: "k", count: 4_097))",
            ] {
                var stream = HTTPServerStream()
                let text = "\(method) \(target) HTTP/1.1\r\nHost: x\r\n\r\n"
                Array(text.utf8).withUnsafeBytes { stream.receive($0) }
                #expect(stream.next() == .head)
                guard let plain = TestRoutes.table.route(plain: stream.head) else { continue }
                let path = target.prefix { $0 != "?" }
                #expect(try TestRoutes.table.route(method, path) === plain, "\(target)")
            }
        }
    }

    @Test("HEAD asks for the same as GET, here and on other nodes")
    func head() throws {
        var stream = HTTPServerStream()
        let text = "HEAD /v1/kv/a?consistency=local HTTP/1.1\r\nHost: x\r\n\r\n"
        Array(text.utf8).withUnsafeBytes { stream.receive($0) }
        #expect(stream.next() == .head)
        let call = try TestRoutes.call(stream.head)
        let key = try #require(KeyValueStore.Key("a"))
        #expect(call?.work == .read(key, .local))
        #expect(call?.request.method == "GET")
    }

    @Test("dates are written as HTTP wants them")
    func dates() {
        #expect(AnswerFields.date(784_111_777) == "Sun, 06 Nov 1994 08:49:37 GMT")
    }

    @Test("bodies share one budget, which is given back")
    func budget() {
        let budget = MemoryBudget(limitBytes: 10)
        var shares = [0, 0, 0]
        let isTaken = [6, 5, 4].enumerated().map { budget.tryResize(&shares[$0], to: $1) }
        #expect(isTaken == [true, false, true] && shares == [6, 0, 4])
        budget.resize(&shares[0], to: 0)
        let isWhole = budget.tryResize(&shares[2], to: 10)
        #expect(isWhole)
    }

    @Test("the body of a transfer is read, and what is wrong with it named")
    func transferBody() throws {
        #expect(try TransferRequest(Array(#"{"to":3}"#.utf8)).to == 3)
        #expect(try TransferRequest(Array(#"{"to":3,"why":1}"#.utf8)).to == 3)
        let broken = [
            ("", "body:"), ("{", "body:"), ("[]", "body:"), ("3", "body:"), ("{}", "to:"),
            (#"{"to":"3"}"#, "to:"), (#"{"to":0}"#, "to:"), (#"{"to":-1}"#, "to:"),
            (#"{"to":1.5}"#, "to:"), (#"{"to":null}"#, "to:"), (#"{"to":4294967296}"#, "to:"),
        ]
        for (text, field) in broken {
            do {
                _ = try TransferRequest(Array(text.utf8))
                Issue.record("\(text) was taken")
            } catch {
                #expect(error.status == 400)
                #expect(error.message.hasPrefix(field), "\(text): \(error.message)")
            }
        }
    }
}

@Suite("Requests on keys")
struct KeyRequestTests {
    private func request(
        _ method: String, _ target: String, body: [UInt8] = []
    ) throws -> KeyRequest? {
        let parts = target.split(separator: "?", maxSplits: 1)
        let query = parts.count > 1 ? parts[1] : ""
        return try TestRoutes.call(TestRoutes.request(method, parts[0], query: query, body: body))?
            .work
    }

    @Test("become commands of the store")
    func commands() throws {
        let key = try #require(KeyValueStore.Key("k"))
        #expect(try request("PUT", "/v1/kv/k", body: [1]) == .write(.put(key, value: [1])))
        #expect(
            try request("PUT", "/v1/kv/k?if_version=0")
                == .write(.put(key, value: [], ifVersion: .zero)))
        #expect(
            try request("DELETE", "/v1/kv/k?if_version=9")
                == .write(.delete(key, ifVersion: LogIndex(9))))
        #expect(
            try request("POST", "/v1/kv/k/append", body: [2]) == .write(.append(key, value: [2])))
        #expect(try request("POST", "/v1/kv/k/increment") == .write(.increment(key, by: 1)))
        #expect(try request("POST", "/v1/kv/k/increment?by=-7") == .write(.increment(key, by: -7)))
        #expect(try request("GET", "/v1/kv/k") == .read(key, .linearizable))
        #expect(try request("GET", "/v1/kv/k?consistency=local") == .read(key, .local))
        #expect(try request("GET", "/v1/kv/k?consistency=lease") == .read(key, .lease))
        #expect(
            try request("GET", "/v1/kv/k?consistency=bounded&max_staleness_ms=70")
                == .read(key, .bounded(.milliseconds(70))))
        #expect(
            try request("GET", "/v1/kv/k?consistency=bounded") == .read(key, .bounded(.seconds(5))))
        #expect(
            try request("GET", "/v1/kv/k?consistency=local&max_staleness_ms=70")
                == .read(key, .bounded(.milliseconds(70))))
        #expect(try request("GET", "/v1/kv/k?max_staleness_ms=70") == .read(key, .linearizable))
        #expect(
            try request("GET", "/v1/kv/k?consistency=lease&max_staleness_ms=70")
                == .read(key, .lease))
        #expect(try request("GET", "/v1/groups") == nil)
    }

    @Test(
        "a consistency that is misspelt, or a bound that is out of range, is a bad request",
        arguments: [
            "consistency=strong", "consistency=bounded&max_staleness_ms=-1",
            "consistency=bounded&max_staleness_ms=3600001", "max_staleness_ms=3600001",
        ])
    func consistency(query: String) {
        #expect { try request("GET", "/v1/kv/k?\(query)") } throws: {
            ($0 as? HTTPFault)?.status == 400
        }
    }

    @Test("replies become the documented answers")
    func answers() throws {
        let group = try #require(GroupName("g"))
        func text(_ reply: KeyValueStore.Reply) throws -> String {
            let answer = try KeyRequest.answer(reply, group: group, index: LogIndex(7))
            return String(decoding: answer.body, as: UTF8.self)
        }
        #expect(try text(.written(version: LogIndex(7))) == #"{"group":"g","index":7,"version":7}"#)
        #expect(try text(.deleted(existed: true)) == #"{"group":"g","index":7,"existed":true}"#)
        #expect(
            try text(.appended(version: LogIndex(7), length: 3))
                == #"{"group":"g","index":7,"version":7,"length":3}"#)
        #expect(
            try text(.incremented(version: LogIndex(7), value: -2))
                == #"{"group":"g","index":7,"version":7,"value":-2}"#)
        for (reply, status) in [
            (KeyValueStore.Reply.conflict(.notANumber), 409), (.conflict(.overflow), 409),
            (.conflict(.version(actual: LogIndex(3))), 409), (.tooLarge, 413), (.locked, 409),
        ] {
            #expect { try text(reply) } throws: { ($0 as? HTTPFault)?.status == status }
        }
    }

    @Test("a failed condition names the version that the key has")
    func conflictAnswer() throws {
        let group = try #require(GroupName("g"))
        func error(_ conflict: KeyValueStore.Conflict) -> String {
            do {
                _ = try KeyRequest.answer(.conflict(conflict), group: group, index: LogIndex(7))
                return "none"
            } catch { return String(decoding: HTTPAnswer.json(error.json).body, as: UTF8.self) }
        }
        #expect(
            error(.version(actual: LogIndex(3))).hasSuffix(#","group":"g","version":3}}"#))
        #expect(error(.version(actual: .zero)).hasSuffix(#","group":"g","version":0}}"#))
        #expect(error(.notANumber).hasSuffix(#","group":"g"}}"#))
    }

    @Test("a conflict that isn't about the value says so")
    func otherConflicts() throws {
        let group = try #require(GroupName("g"))
        let locked = #expect(throws: HTTPFault.self) {
            try KeyRequest.answer(KeyValueStore.Reply.locked, group: group, index: LogIndex(7))
        }
        #expect(locked?.reason == .locked)
        let divided = HTTPFault.ofKey(
            KraftError(.conflict, "m"), address: { _ in nil })
        #expect(divided.status == 409 && divided.reason == .divided)
    }

    @Test("a value comes raw, with its group, index and version in headers")
    func valueAnswer() throws {
        let group = try #require(GroupName("g"))
        let answer = try KeyRequest.answer(
            .value([0, 255], version: LogIndex(5)), group: group, index: LogIndex(9))
        #expect(answer.body == [0, 255])
        let headers = Dictionary(uniqueKeysWithValues: answer.headers.map { ($0.name, $0.value) })
        #expect(headers["Kraft-Group"] == "g")
        #expect(headers["Kraft-Index"] == "9")
        #expect(headers["Kraft-Version"] == "5")
        #expect {
            try KeyRequest.answer(.missing, group: group, index: LogIndex(9))
        } throws: { ($0 as? HTTPFault)?.status == 404 }
    }
}

@Suite("Stale routes")
struct StaleRouteTests {
    private let group = GroupName("g")!

    @Test("teach the table newer epochs only")
    func learning() throws {
        let table = KeyspaceTable(
            "kv", first: try .hash(groups: [group], hashing: .tags), lockedReply: [], owner: nil)
        let all = KeyPart(allOf: .slots(1))
        func learn(_ epoch: UInt64) throws -> Bool {
            try table.learn([Claim(group: group, epoch: Epoch(epoch), part: all)])
        }
        #expect(try !learn(1))
        #expect(try learn(4))
        #expect(table.route([1]).route.epoch == Epoch(4))
        #expect(try !learn(2))
    }
}

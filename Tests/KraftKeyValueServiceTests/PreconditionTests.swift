import KraftBodies
import KraftKeyValue
import KraftMultiRaft
import Testing

@testable import KraftHTTP
@testable import KraftKeyValueService
@testable import KraftServer

@Suite("No condition is ignored")
struct PreconditionTests {
    /// The status of a request when the key has this version, and the store judges the command.
    private func status(_ line: String, _ fields: [String], at version: UInt64) throws -> Int {
        let head = try #require(try TestRoutes.call(TestRoutes.head(line, fields)))
        let isWrite = head.request.method != "GET"
        let (group, actual) = (try #require(GroupName("g")), LogIndex(version))
        let request = head.work
        var holds = true
        switch request {
        case .write(.put(_, _, let wanted?, _)), .write(.delete(_, let wanted?)):
            holds = wanted == actual
        case .guardedWrite(let guarded):
            holds = guarded.condition.holds(for: actual)
        case .write, .read: break
        }
        var answer: HTTPAnswer
        do throws(HTTPFault) {
            if isWrite {
                let reply: KeyValueStore.Reply =
                    holds ? .written(version: LogIndex(99)) : .conflict(.version(actual: actual))
                answer = try KeyRequest.answer(reply, group: group, index: LogIndex(99))
            } else {
                let found: KeyValueStore.Answer =
                    version == 0 ? .missing : .value([1], version: actual)
                answer = try KeyRequest.answer(found, group: group, index: LogIndex(99))
            }
        } catch { answer = .fault(error) }
        let preconditions = try #require(head.preconditions)
        return preconditions.applied(to: answer, isRead: !isWrite).status
    }

    /// Headers, and the statuses of a write and of a read for the versions 0, 5 and 6.
    private static let table: [([String], [Int], [Int])] = [
        (["If-Match: *"], [412, 200, 200], [404, 200, 200]),
        ([#"If-Match: "5""#], [412, 200, 412], [404, 200, 412]),
        ([#"if-match: , "a,b" ,"5",, "6""#], [412, 200, 200], [404, 200, 200]),
        ([#"If-Match: W/"5", "6""#], [412, 412, 200], [404, 412, 200]),
        ([#"If-Match: "0", "05", "+5", """#], [412, 412, 412], [404, 412, 412]),
        (["IF-NONE-MATCH: *"], [200, 412, 412], [404, 304, 304]),
        ([#"If-None-Match: W/"5", "0""#], [200, 412, 200], [404, 304, 200]),
        ([#"If-None-Match: "other""#], [200, 200, 200], [404, 200, 200]),
        ([#"If-Match: "5", "6""#, #"If-None-Match: "6""#], [412, 200, 412], [404, 200, 304]),
        ([#"If-Match: "5""#, "If-None-Match: *"], [412, 412, 412], [404, 304, 412]),
    ]

    @Test func `the headers mean what RFC 9110 says, on all routes of a key`() throws {
        let writes = [
            "PUT /v1/kv/k", "DELETE /v1/kv/k", "POST /v1/kv/k/append", "POST /v1/kv/k/increment",
        ]
        for (fields, ofWrites, ofReads) in PreconditionTests.table {
            for line in writes + ["GET /v1/kv/k", "HEAD /v1/kv/k"] {
                let statuses = try [0, 5, 6].map { try status(line, fields, at: $0) }
                #expect(
                    statuses == (writes.contains(line) ? ofWrites : ofReads), "\(line) \(fields)")
            }
        }
    }

    @Test func `with if_version both must hold, and the status says which doesn't`() throws {
        func statuses(_ field: String) throws -> [Int] {
            try [0, 5, 6].map { try status("PUT /v1/kv/k?if_version=5", [field], at: $0) }
        }
        #expect(try statuses("If-Match: *") == [412, 200, 409])
        #expect(try statuses(#"If-Match: "6""#) == [412, 412, 409])
        #expect(try statuses(#"If-None-Match: "5""#) == [409, 412, 409])
    }

    @Test func `what can't be honoured is refused by name`() {
        let many = (1...129).map { "\"\($0)\"" }.joined(separator: ",")
        let date = "Sat, 29 Oct 1994 19:43:31 GMT"
        let onKeys = [
            ["If-Unmodified-Since: \(date)"], ["If-Modified-Since: \(date)"], [#"If-Range: "5""#],
            ["If: (<a>)"], ["Content-Range: bytes 0-5/12"], ["If-Mach: *"], ["If-Match: 5"],
            ["If-None-Match: "], [#"If-Match: "5"#], [#"If-Match: "5" "6""#], ["If-Match: W/"],
            [#"If-None-Match: *, "5""#], ["If-Match: \(many)"], ["If-Match: *", "If-Match: *"],
        ]
        let others = ["GET /v1/groups", "POST /v1/cluster/leave"]
        let requests =
            onKeys.flatMap { [("PUT /v1/kv/k", $0), ("GET /v1/kv/k", $0)] }
            + others.map { ($0, ["If-Match: *"]) }
        for (line, fields) in requests {
            let fault = #expect(throws: HTTPFault.self, "\(line) \(fields)") {
                try TestRoutes.call(TestRoutes.head(line, fields))
            }
            #expect(fault?.status == 400)
            #expect(fault?.message.hasPrefix(fields[0].prefix { $0 != ":" }) == true)
        }
        let plain = ["Content-Length: 0", "Content-Type: a/b", "Iffy: 1", "I: 1", "Keep-Alive: 1"]
        #expect(TestRoutes.table.route(plain: TestRoutes.head("PUT /v1/kv/k", plain)) != nil)
    }

    @Test func `a session's header that stands twice is refused`() throws {
        let session = ["Kraft-Session: 0123456789abcdef-60000", "Kraft-Sequence: 1"]
        for again in session {
            let head = TestRoutes.head("PUT /v1/kv/k", session + [again])
            #expect(throws: HTTPFault.self) { try TestRoutes.call(head) }
        }
    }

    @Test func `a condition on one version becomes if_version`() throws {
        for (field, version) in [(#"If-Match: "5""#, "5"), ("If-None-Match: *", "0")] {
            let head = TestRoutes.head("PUT /v1/kv/k", [field])
            let call = try #require(try TestRoutes.call(head))
            let passed = call.request
            if case .guardedWrite = call.work { Issue.record("\(field) is guarded") }
            #expect(passed.parameters["if_version"] == version)
            #expect(passed.forwardedHeaders.map { "\($0.name): \($0.value)" } == [field])
        }
    }

    @Test func `a JSON field that stands twice is refused with its path`() throws {
        let bodies = [
            (#"{"conditions":[],"conditions":[{"key":"a","version":9}]}"#, "conditions"),
            (#"{"writes":[{},{"put":{"key":"a","value":"}","key":"b"}}]}"#, "writes[1].put.key"),
            (#"{"to":1,"t\u006f":2}"#, "to"), (#"{"a\\":"\"","a\u005c":{}}"#, "a\\"),
            (#"{"\ud83d\ude00":1,"😀":2}"#, "😀"), ("\u{FEFF}[[{\"a\":null,\"a\":1}]]", "[0][0].a"),
        ]
        for (text, path) in bodies {
            #expect(throws: KraftError(.badRequest, "\(path): given twice")) {
                try JSON(parsing: Array(text.utf8))
            }
        }
        _ = try JSON(
            parsing:
                Array(#"{"a":"a","b":{"a":["a","a"],"b":"\",\"a\":"},"A":[{"a":1}]}"#.utf8))
        let transfer = #"{"to":1,"to":2}"#
        #expect(throws: HTTPFault.self) { try TransferRequest(Array(transfer.utf8)) }
        #expect(throws: HTTPFault.self) { try TransferRequest(transfer.utf8.flatMap { [$0, 0] }) }
    }
}

import KraftDirectory
import KraftKeyValue
import KraftMultiRaft
import Testing

@testable import KraftServer

@Suite struct SplitValueTests {
    private static func body(_ text: String) throws -> SplitBody { try SplitBody(Array(text.utf8)) }

    @Test func `a split may say where, and how the new group is called`() throws {
        let full = try SplitValueTests.body(#"{"at":"m","name":"kv-m"}"#)
        #expect(full.key == KeyValueStore.Key("m") && full.name == GroupName("kv-m"))
        for empty in ["", "{}", #"{"at":null,"name":null}"#] {
            let body = try SplitValueTests.body(empty)
            #expect(body.key == nil && body.name == nil)
        }
    }

    @Test(arguments: [
        "[]", "{", #"{"at":7}"#, #"{"at":""}"#, #"{"name":"a b"}"#, #"{"name":".."}"#,
        #"{"At":"m"}"#, #"{"name":"kraft.directory"}"#,
    ])
    func `anything else names the field that is wrong`(text: String) {
        #expect { try SplitValueTests.body(text) } throws: { ($0 as? HTTPFault)?.status == 400 }
    }

    @Test func `a move without a border begins or ends where the group does`() throws {
        let range = try MoveBody(Array(#"{"start":"a","end":"m","to":"b"}"#.utf8))
        #expect(range.start == KeyValueStore.Key("a") && range.end == KeyValueStore.Key("m"))
        for borders in ["", #""start":"","end":"","#, #""start":null,"end":null,"#] {
            let body = try MoveBody(Array(#"{\#(borders)"to":"b"}"#.utf8))
            #expect(body.start == nil && body.end == nil && body.receiver == GroupName("b"))
        }
    }

    @Test func `the directory orders exactly the keys of its plan`() throws {
        let giver = try #require(GroupName("kv-0"))
        let receiver = try #require(GroupName("kv-1"))
        func body(_ order: Action.Order) throws -> GiveBody {
            let path = try #require(order.request?.path)
            #expect(path == "/v1/groups/kv-0/give")
            let json = try #require(order.request?.body)
            return try GiveBody(Array(json.text.utf8))
        }
        // Keys are any bytes.
        let part = try #require(KeyPart(.key, borders: [[0, 255], [0x22, 128], [200]]))
        let move = try body(.move(part, from: giver, to: receiver))
        #expect(move.receiver == receiver && move.borders == part.borders)
        let merge = try body(.merge(giver, into: receiver))
        #expect(merge.receiver == receiver && merge.borders == nil)
        for text in [
            #"{"borders":[]}"#, #"{"to":"a","borders":"m"}"#, #"{"to":"a","borders":["-"]}"#,
        ] { #expect(throws: HTTPFault.self) { try GiveBody(Array(text.utf8)) } }
        // Clients can't order it.
        let routes = try ["give", "move"].map {
            try TestRoutes.table.route("POST", "/v1/groups/a/\($0)")
        }
        #expect(routes.map { $0.options.contains(.nodesOnly) } == [true, false])
    }

    @Test func `a split's plan says what it waits for`() throws {
        let id = try #require(SplitID("split,kv-0,kv-0.2"))
        #expect(id.description == "split,kv-0,kv-0.2")
        #expect(SplitID("kv-0@1.2") == nil && SplitID("split,a") == nil)
        let waiting = PlanView(id, isSafe: false, isLed: false).json.text
        #expect(
            waiting
                == #"{"id":"split,kv-0,kv-0.2","kind":"split","group":"kv-0","step":"first_state","#
                + #""percent":50,"state":"running","waits_for":"kv-0.2 to have a leader"}"#)
        #expect(PlanView(id, isSafe: true, isLed: true).json.text.contains(#""state":"done""#))
    }

    @Test func `a list of plans has each once, with the newest that any node knows`() throws {
        let split = try #require(SplitID("split,kv-0,kv-0.2"))
        let move = try #require(MoveID("merge,kv-1,kv-0,2,7"))
        let running = PlanView(split, isSafe: false, isLed: true)
        let done = PlanView(split, isSafe: true, isLed: true)
        let waiting = PlanView(move, .running(percent: 40, waitsFor: "kv-0 to have a leader"))
        var list = PlanList()
        list.add([running])
        var other = PlanList()
        other.add([done, waiting])
        list.add(HTTPAnswer.json(other.json))
        list.add([running])
        list.add(HTTPAnswer.text("{", contentType: "text/plain"))
        #expect(list.json == .array([waiting.json, done.json]))
    }
}

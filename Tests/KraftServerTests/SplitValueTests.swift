import KraftDirectory
import Testing

@testable import KraftControl
@testable import KraftMultiRaft
@testable import KraftServer

@Suite struct SplitValueTests {
    private static func body(_ text: String) throws -> SplitBody { try SplitBody(Array(text.utf8)) }

    @Test func `a split may say where, and how the new group is called`() throws {
        let full = try SplitValueTests.body(#"{"at":"m","name":"kv-m"}"#)
        #expect(full.key == "m" && full.name == GroupName("kv-m"))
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
        #expect(range.part == KeyPart(.key, from: [97], to: [109]))
        for borders in ["", #""start":"","end":"","#, #""start":null,"end":null,"#] {
            let body = try MoveBody(Array(#"{\#(borders)"to":"b"}"#.utf8))
            #expect(body.part == KeyPart(allOf: .key) && body.receiver == GroupName("b"))
        }
    }

    @Test func `a new group gets a range, a prefix or no keys`() throws {
        func body(_ fields: String) throws -> NewGroupBody {
            try NewGroupBody(Array(#"{"name":"t"\#(fields)}"#.utf8))
        }
        #expect(try body(#","prefix":"a""#).part == KeyPart(.key, from: [97], to: [98]))
        #expect(try body(#","start":"a""#).part == KeyPart(.key, from: [97]))
        #expect(try body("").part == nil && body(#","replicas":[2,1]"#).replicas == [2, 1])
        for fields in [
            #","prefix":"a","end":"b""#, #","prefix":"""#, #","start":"b","end":"a""#,
            #","replicas":[]"#, #","replicas":[0]"#,
        ] { #expect(throws: HTTPFault.self) { try body(fields) } }
    }

    @Test func `the ids that earlier releases handed out are read, and written the same`() {
        for text in ["17", "kv-0@1.2", "split,kv-0,kv-0.2", "merge,kv-1,kv-0,2,7", "move,a,b,1,0"] {
            #expect(ClusterPlan.ID(text)?.description == text)
        }
        for text in ["", "kv-0", "split,a", "split,a,b c", "merge,a,b,0,7", "swap,a,b,1,7"] {
            #expect(ClusterPlan.ID(text) == nil, "\(text)")
        }
    }

    private func split(isSafe: Bool, isLed: Bool) throws -> ClusterPlan.Status {
        ClusterPlan.Status(
            split: try GroupName(checking: "kv-0"), into: try GroupName(checking: "kv-0.2"),
            isSafe: isSafe, isLed: isLed)
    }

    @Test func `a split's plan says what it waits for`() throws {
        let waiting = try split(isSafe: false, isLed: false).json.text
        #expect(
            waiting
                == #"{"id":"split,kv-0,kv-0.2","kind":"split","group":"kv-0","step":"first_state","#
                + #""percent":50,"state":"running","waits_for":"kv-0.2 to have a leader"}"#)
        #expect(try split(isSafe: true, isLed: true).state == .done)
    }

    @Test func `a list of plans has each once, with the newest that any node knows`() throws {
        let (running, done) = (
            try split(isSafe: false, isLed: true), try split(isSafe: true, isLed: true)
        )
        var waiting = running
        waiting.id = try #require(ClusterPlan.ID("merge,kv-1,kv-0,2,7"))
        let all: [ClusterPlan.Status] = [running, done, waiting, running]
        #expect(all.merged == [waiting, done])
    }
}

import KraftKeyValueService
import KraftMultiRaft
import KraftSettings
import Testing

@testable import kraft_node

private let routing = BootstrapRouting(kind: .consistentHash, groupCount: 64)

private func settings(_ flags: [(SettingsField, String?)] = []) throws -> NodeSettings {
    try NodeSettings([SettingsLayer(flags: [(.id, "1"), (.dataDirectory, "d")] + flags)])
}

@Suite("How a node came into its cluster")
struct NodeRecordTests {
    @Test(
        "is read back as it was recorded",
        arguments: [
            NodeRecord(
                origin: .founder([1: "a:1", 2: "[::1]:2"]), routing: routing, placement: .manual),
            NodeRecord(origin: .founder([:]), routing: routing, placement: .automatic),
            NodeRecord(origin: .joined, routing: nil, placement: .manual),
            NodeRecord(origin: .joined, routing: routing, placement: .automatic),
        ])
    func readBack(record: NodeRecord) {
        #expect(NodeRecord(record.text) == record)
    }

    @Test("of format 2 keeps its hashing, and manual placement until it is told otherwise once")
    func converted() throws {
        let text = "router consistent-hash-whole-keys\ngroups 64\npeers 1=a:1\nmanual\n"
        let stored = try #require(NodeRecord(text))
        #expect(stored.text == text && stored.routing == routing.withWholeKeys)
        let same = try NodeEntry(settings(), stored: stored)
        #expect(!same.isChanged && same.record.placement == .manual)
        let told = try NodeEntry(settings([(.placement, "automatic")]), stored: stored)
        #expect(told.isChanged && told.record.placement == .automatic)
        #expect(NodeRecord("router range-whole-keys\ngroups 1\n") == nil)
    }

    @Test("older folders are understood")
    func old() {
        #expect(
            NodeRecord("router consistent-hash\ngroups 64\n")
                == NodeRecord(origin: .founder([:]), routing: routing, placement: .automatic))
    }

    @Test("a founder keeps the placement that it was given last")
    func placementOfFounder() throws {
        #expect(try NodeEntry(settings(), stored: nil).record.foundsDirectory)
        let manual: NodeRecord = try NodeEntry(settings([(.placement, "manual")]), stored: nil)
            .record
        #expect(manual.placement == .manual && !manual.foundsDirectory)
        #expect(try NodeEntry(settings(), stored: manual).record == manual)
        let told = try NodeEntry(settings([(.placement, "automatic")]), stored: manual)
        #expect(told.isChanged && told.record.foundsDirectory)
    }

    @Test("a node that has joined believes only in a directory that it has seen")
    func placementOfJoiner() throws {
        var record = try #require(NodeRecord("router hash\ngroups 1\njoined\n"))
        #expect(record.placement == .manual)
        #expect(record.text == "router hash\ngroups 1\njoined\nmanual\n")
        let told = try NodeEntry(settings([(.placement, "automatic")]), stored: record)
        #expect(!told.isChanged && told.record.placement == .manual)
        record.placement = .automatic
        #expect(record.text == "router hash\ngroups 1\njoined automatic\n")
        #expect(!record.foundsDirectory)
    }

    @Test(
        "is refused when damaged",
        arguments: [
            "", "router hash", "router hash\ngroups 0\n", "router custom\ngroups 1\n",
            "router hash\ngroups 1\nmore\n", "router x\ngroups 1\n", "joined\njoined\n",
            "joined\ngroups 1\n", "peers 1=a:1\n", "router hash\ngroups 1\npeers 1\n",
            "router hash\ngroups 1\npeers 0=a:1\n", "joined\npeers 1=a:1\n",
            "router hash\ngroups 1\npeers 1=a\n",
        ])
    func damaged(text: String) {
        #expect(NodeRecord(text) == nil)
    }

    @Test("a new folder goes by the flags")
    func new() throws {
        let founder = try NodeEntry(
            settings([(.peers, "1=a:1,2=b:2"), (.groups, "3")]), stored: nil)
        #expect(founder.isNew)
        #expect(founder.record.origin == .founder([1: "a:1", 2: "b:2"]))
        #expect(founder.record.routing == BootstrapRouting(kind: .hash, groupCount: 3))
        #expect(founder.record.voters(flags: [:]) == [1, 2])
        let joiner = try NodeEntry(settings([(.join, "b:2,c:3")]), stored: nil)
        #expect(joiner.record == NodeRecord(origin: .joined, routing: nil, placement: .manual))
        #expect(joiner.join == ["b:2", "c:3"])
        #expect(joiner.record.voters(flags: [1: "a:1"]) == [])
        #expect(
            try NodeEntry(settings(), stored: nil).record.origin == .founder([1: "127.0.0.1:7001"]))
    }

    @Test("a folder that is known wins over the flags")
    func known() throws {
        let founders: [NodeID: String] = [1: "a:1", 2: "b:2"]
        let founder = NodeRecord(
            origin: .founder(founders), routing: routing, placement: .automatic)
        // Other peers are dialled, but no other groups made.
        let more = try NodeEntry(settings([(.peers, "1=a:1,2=x:2,3=c:3")]), stored: founder)
        #expect(!more.isNew)
        #expect(more.peers[2] == "x:2")
        #expect(more.record.voters(flags: more.peers) == [1, 2])
        #expect(try NodeEntry(settings(), stored: founder).peers == founders)
        let told = try NodeEntry(settings([(.join, "c:3")]), stored: founder)
        #expect(told.join == [] && told.seeds == ["c:3"] && told.peers == founders)
        for edit in [(SettingsField.groups, "9999"), (.router, "prefix")] {
            #expect(throws: NodeFailure.self) { try NodeEntry(settings([edit]), stored: founder) }
        }
        // Who joined makes no groups, whatever it is told.
        let joined = NodeRecord(origin: .joined, routing: routing, placement: .automatic)
        let listed = try NodeEntry(settings([(.peers, "1=a:1,2=b:2")]), stored: joined)
        #expect(listed.record.voters(flags: listed.peers) == [])
        #expect(listed.peers == founders)
        #expect(try NodeEntry(settings(), stored: joined).record == joined)
        // An old folder doesn't say who began the cluster.
        let old = NodeRecord(origin: .founder([:]), routing: routing, placement: .automatic)
        let again = try NodeEntry(settings([(.peers, "1=a:1")]), stored: old)
        #expect(again.record.voters(flags: [1: "a:1"]) == [1])
        #expect(throws: NodeFailure.self) { try NodeEntry(settings(), stored: old) }
    }
}

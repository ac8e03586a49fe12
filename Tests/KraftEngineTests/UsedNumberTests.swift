import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Another command under a session's used number")
struct UsedNumberTests {
    private func tag(_ number: UInt64, _ fingerprint: UInt32) -> SessionTag {
        var tag = SessionTag(brief: SessionID(2), born: GroupTime(milliseconds: 1), number: number)
        tag.fingerprint = fingerprint
        return tag
    }

    /// Proposes all commands in one turn. Returns their replies, with nil for a refusal.
    private func replies(_ cluster: Cluster, to tags: [SessionTag], on node: NodeID) -> [UInt64?] {
        let requests: [RequestID] = tags.map {
            cluster.propose(
                on: node, group: "g", AuditLog.Command(id: $0.sequence), session: $0)
        }
        #expect(cluster.run(atMost: .seconds(5)) { cluster.pendingRequests == 0 })
        let outcomes: [RequestOutcome<UInt64>] = requests.map { cluster.outcome(of: $0) }
        #expect(outcomes.allSatisfy { $0.isDone || $0.isRefused })
        return outcomes.map(\.value)
    }

    @Test func `it is refused in the same turn, through every node, and after a snapshot`() {
        let cluster: Cluster = makeCluster {
            $0.checks.commandsAreUnique = false
            ($0.snapshots.entryLimit, $0.snapshots.tailEntries) = (5, 0)
            $0.snapshots.graceEntries = 0
        }
        let leader: NodeID = cluster.elect()
        // Consecutive numbers with equal fingerprints must not be taken for a run that has none.
        let tags: [SessionTag] = [tag(0, 7), tag(1, 7), tag(2, 7), tag(2, 8), tag(2, 7), tag(2, 0)]
        let expected: [UInt64?] = [1, 2, 3, nil, 3, 3]
        #expect(replies(cluster, to: tags, on: leader) == expected)
        cluster.run(for: .seconds(5))
        for node in cluster.nodeIDs { cluster.crash(node) }
        for node in cluster.nodeIDs { cluster.restart(node) }
        _ = cluster.elect()
        for node in cluster.nodeIDs { #expect(replies(cluster, to: tags, on: node) == expected) }
        cluster.expectInStep()
        cluster.expectClean()
    }

    @Test func `only numbers that were used in format 9 have a fingerprint`() {
        let cluster: Cluster = makeCluster {
            ($0.checks.commandsAreUnique, $0.beginsWithOldestFormat) = (false, true)
        }
        #expect(replies(cluster, to: [tag(0, 7), tag(0, 8)], on: cluster.elect()) == [1, 1])
        for node in cluster.nodeIDs { cluster.crash(node) }
        for node in cluster.nodeIDs { cluster.restart(node) }
        #expect(
            cluster.run(atMost: .seconds(20)) {
                cluster.nodeIDs.allSatisfy { cluster.format(on: $0) == .wholeCalls }
            })
        let tags: [SessionTag] = [tag(0, 7), tag(1, 7), tag(1, 8)]
        #expect(replies(cluster, to: tags, on: cluster.elect()) == [1, 2, nil])
        cluster.expectClean()
    }

    private func table(using tag: SessionTag) -> SessionTable {
        var table = SessionTable()
        let ticket: SessionTable.Ticket = table.record(tag, at: LogIndex(1))
        [UInt8(1)].withUnsafeBytes { table.finish(ticket, reply: $0) }
        return table
    }

    @Test func `a stored table has the fingerprints, and a restored backup has none`() throws {
        var writer = ByteWriter()
        table(using: tag(0, 7)).encode(into: &writer)
        var stored: SessionTable = try writer.bytes.withUnsafeBytes {
            var reader = ByteReader($0)
            return try SessionTable(from: &reader)
        }
        #expect(stored.fate(of: tag(0, 8)) == .usedByAnother)
        #expect(stored.withoutFingerprints.digest() == table(using: tag(0, 0)).digest())
    }

    @Test func `two commands that have used a number in two groups are unknown after a merge`() {
        var merged: SessionTable = table(using: tag(0, 7))
        merged.unite(with: table(using: tag(0, 8)), at: .zero)
        for fingerprint: UInt32 in [7, 8] {
            #expect(merged.fate(of: tag(0, fingerprint)) == .repeated(index: LogIndex(1), .dropped))
        }
    }
}

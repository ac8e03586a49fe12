import Foundation
import KraftDirectory
import KraftEngine
import KraftKeyspaces
import KraftRouting
import RaftCore

/// A real directory and real node agents, around empty groups that exist only as their status. Node 1 leads
/// the directory, and only its work is measured.
final class DirectoryRun {
    struct Cost: Codable {
        var microseconds: Double = 0
        var receivedBytes: Double = 0
        var sentBytes: Double = 0
    }

    struct Result: Codable {
        var nodeCount: Int
        var groupCount: Int
        /// In a second.
        var idle: Cost
        /// From the report of a split until each node has been sent the changed table; the median.
        var change: Cost
        var election: Cost
    }

    private struct Node {
        var agent = NodeAgent()
        var changed: Set<GroupName> = []
    }

    private static let idleSeconds: Int = 60
    private static let changeCount: Int = 15

    private var nodes: [Node]
    private var groups: [GroupName: GroupStatus] = [:]
    private let groupCount: Int
    private var directory = Directory()
    private var now: Instant = .zero
    private var cost = Cost()
    private let peers: [PeerStatus]

    init(nodeCount: Int, groupCount: Int) throws {
        self.groupCount = groupCount
        peers = (1...nodeCount).map {
            PeerStatus(
                node: NodeID(UInt32($0)), address: "node", isConnected: true, isAlive: true,
                queuedBytes: 0, hasLeft: false, groupsLed: 0, groups: 0, info: "")
        }
        nodes = Array(repeating: Node(), count: nodeCount)
        for peer in peers {
            _ = directory.apply(.join(NodeRecord(peer.node, address: peer.address)))
        }
        let descriptors: [GroupDescriptor] = try (0..<groupCount).map { number in
            let part = KeyPart(
                .hash, from: position(2 * number),
                to: number + 1 < groupCount ? position(2 * number + 2) : nil)
            let group: GroupStatus = add(
                try GroupName(checking: "kv.\(number)"), owning: part, ledBy: number % nodeCount)
            return GroupDescriptor(group.name, id: group.id, incarnation: 1, part: part)
        }
        _ = directory.apply(
            .createKeyspace(
                KeyspaceRecord(.defaultKeyspace, kind: .consistentHash, placement: .hash),
                descriptors, copies: 3))
        _ = add(.directory, owning: nil, ledBy: 0)
        // The nodes share the table's storage, or 300 copies wouldn't fit into one process.
        _ = nodes[0].agent.take(newer: directory.table, at: now)
        for index in nodes.indices { nodes[index].agent = nodes[0].agent }
    }

    func measure() throws -> Result {
        let election: Cost = spent { pass(seconds: 20) }
        guard
            nodes[0].agent.office?.scheduler.reports.groups.count(where: { _ in true })
                == groups.count
        else {
            throw BenchFailure("some groups weren't reported")
        }
        var idle: Cost = spent { pass(seconds: DirectoryRun.idleSeconds) }
        for figure in [\Cost.microseconds, \.receivedBytes, \.sentBytes] {
            idle[keyPath: figure] /= Double(DirectoryRun.idleSeconds)
        }
        let changes: [Cost] = try (0..<DirectoryRun.changeCount).map {
            try split($0 * (groupCount / DirectoryRun.changeCount - 1))
        }
        return Result(
            nodeCount: nodes.count, groupCount: groupCount, idle: idle,
            change: changes.sorted { $0.microseconds < $1.microseconds }[changes.count / 2],
            election: election)
    }

    private func position(_ half: Int) -> [UInt8] {
        KeyPart.position(of: UInt64(half) * (.max / UInt64(2 * groupCount)))
    }

    private func add(
        _ name: GroupName, owning part: KeyPart?, ledBy first: Int, epoch: Epoch = .first
    ) -> GroupStatus {
        let voters: [NodeID] = (first..<first + 3).map { peers[$0 % peers.count].node }
        let last = LogIndex(2)
        let group = GroupStatus(
            slot: GroupSlot(rawValue: 0), name: name,
            id: groups[name]?.id ?? GroupID(UInt64(groups.count + 1)), incarnation: 1, epoch: epoch,
            owned: part, state: .running, role: .follower, term: Term(1), leader: voters[0],
            commitIndex: last, appliedIndex: last, firstIndex: last, lastIndex: last,
            members: voters.map { .init(node: $0, kind: .voter) }, isJoint: false,
            isMembershipCommitted: true, committedConfiguration: last,
            replicas: voters.map {
                .init(node: $0, kind: .voter, matchIndex: last, state: .replicate)
            }, isQuiesced: true)
        groups[name] = group
        for voter in voters { nodes[Int(voter.rawValue) - 1].changed.insert(name) }
        return group
    }

    /// Splits a group, and runs the rounds that publish that. No time passes, so these do nothing else.
    private func split(_ number: Int) throws -> Cost {
        let (name, child) = (
            try GroupName(checking: "kv.\(number)"), try GroupName(checking: "kv.\(number).2")
        )
        guard let owned = groups[name]?.owned,
            let upper = KeyPart(.hash, from: position(2 * number + 1))
        else {
            throw BenchFailure("\(name) has no keys")
        }
        pass(seconds: 1)
        let leader: Int = number % nodes.count
        _ = add(name, owning: owned.subtracting(upper), ledBy: leader, epoch: Epoch(2))
        _ = add(child, owning: owned.intersection(upper), ledBy: leader, epoch: Epoch(2))
        let cost: Cost = spent { for index in [leader, 0] + nodes.indices { runRound(on: index) } }
        guard nodes.allSatisfy({ $0.agent.table.group(child) != nil }) else {
            throw BenchFailure("\(child) isn't published")
        }
        return cost
    }

    private func spent(_ body: () -> Void) -> Cost {
        cost = Cost()
        body()
        return cost
    }

    private func pass(seconds: Int) {
        for _ in 0..<4 * seconds {
            now = now + NodeAgent.tick
            for index in nodes.indices where nodes[index].agent.isDue(at: now, replicaVersion: nil)
            { runRound(on: index) }
        }
    }

    private func runRound(on index: Int) {
        let id: NodeID = peers[index].node
        var seen = NodeAgent.Observation(
            node: id, address: "node", datacenter: nil, hasRoom: true,
            peers: peers.filter { $0.node != id }, groups: [])
        seen.serves = [.defaultKeyspace]
        seen.scope = nodes[index].agent.nextScope(at: now)
        for name in nodes[index].changed.union(seen.scope?.groups ?? []) {
            guard var group = groups[name], group.members.contains(where: { $0.node == id }) else {
                continue
            }
            if group.leader == id { group.role = .leader }
            seen.groups.append(group)
        }
        nodes[index].changed = []
        guard index > 0 else {
            return timed {
                _ = nodes[0].agent.look(seen, at: now)
                for case .propose(let command) in nodes[0].agent.take(directory, at: now) {
                    _ = directory.apply(command)
                }
            }
        }
        for case .report(let report) in nodes[index].agent.look(seen, at: now) {
            let answer: [UInt8]? = timed { try? nodes[0].agent.answer(report: report, at: now) }
            cost.receivedBytes += Double(report.count)
            cost.sentBytes += Double(answer?.count ?? 0)
            _ = nodes[index].agent.take(answer: answer)
        }
    }

    private func timed<Value>(_ body: () -> Value) -> Value {
        func microseconds() -> Double {
            var time = timespec()
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
            return Double(time.tv_sec) * 1e6 + Double(time.tv_nsec) / 1e3
        }
        let start: Double = microseconds()
        defer { cost.microseconds += microseconds() - start }
        return body()
    }
}

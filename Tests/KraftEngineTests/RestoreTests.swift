import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine
@testable import KraftTestKit

/// Snapshots that are sound, but can't be used or read now.
@Suite("States that can't be restored")
struct RestoreTests {
    private func snapshotCluster(seed: UInt64) -> Cluster {
        makeCluster(seed: seed) { options in
            options.snapshots.entryLimit = 10
            options.snapshots.tailEntries = 0
            options.snapshots.graceEntries = 0
        }
    }

    private func write(_ ids: ClosedRange<UInt64>, to cluster: Cluster, on node: NodeID) {
        for id in ids where !cluster.write(id, on: node, timeout: .seconds(10)).isDone {
            Issue.record("command \(id) isn't done")
        }
    }

    private func state(_ cluster: Cluster, _ node: NodeID) -> GroupStatus.State? {
        cluster.status(of: "g", on: node)?.state
    }

    // MARK: One engine

    /// A node that has compacted its log, in its next life: its machine is to be restored.
    private func restarted() throws -> (node: TestNode, name: SnapshotName) {
        var limits = EngineConfiguration.LogLimits()
        limits.segmentSizeBytes = 64 << 10
        let first = try TestNode(groups: 1, limits: limits)
        for id in UInt64(1)...5 { try first.propose(id, to: 0) }
        try first.run(.seconds(1))
        try first.compact(0)
        try first.run(.seconds(1))
        let node = try TestNode(groups: 1, memory: first.memory, limits: limits, life: 2)
        let name = node.engine.groups[0].restoring
        return (node, try #require(name))
    }

    private func fail(
        _ node: TestNode, _ name: SnapshotName, _ failure: RestoreFailure
    ) throws {
        let now = node.now
        try node.withEngine {
            $0.step(.restoreFailed(GroupSlot(rawValue: 0), name, failure, reason: "test"), now: now)
        }
    }

    @Test("A state that the machine refuses is kept; the replica says so and doesn't lead")
    func refused() throws {
        let (node, name) = try restarted()
        try fail(node, name, .refused)
        try node.run(.seconds(60))
        let status = node.engine.status(of: GroupSlot(rawValue: 0))
        #expect(status.state == .unrestored)
        #expect(status.role == .follower)
        #expect(status.snapshot?.name == name)
        #expect(status.appliedIndex == .zero)
        #expect(node.engine.groups[0].restoring == nil, "it was tried again in this life")
        #expect(!node.engine.groups[0].record.isDamaged)
        let now = node.now
        #expect(try !node.withEngine { $0.forceElection(GroupSlot(rawValue: 0), now: now) })
        let isTold = node.notices.contains { if case .restoreFailed = $0 { true } else { false } }
        #expect(isTold)
    }

    @Test("A file that could not be read is read again after a pause, and then all is well")
    func unreadable() throws {
        let (node, name) = try restarted()
        for _ in 0..<3 {
            try fail(node, name, .unreadable)
            #expect(node.engine.groups[0].restoring == nil)
            #expect(node.engine.status(of: GroupSlot(rawValue: 0)).state == .unrestored)
            try node.run(.seconds(3))
            #expect(node.engine.groups[0].restoring == name)
        }
        let raft = node.engine.groups[0].raft
        let state = EngineState(
            name: node.engine.groups[0].name, incarnation: node.engine.groups[0].incarnation,
            epoch: .first, configuration: raft.configuration(at: name.position.index),
            sessions: nil)
        var writer = ByteWriter()
        state.encode(into: &writer)
        let now = node.now
        try node.withEngine { engine in
            writer.bytes.withUnsafeBytes {
                engine.step(.restored(GroupSlot(rawValue: 0), name, $0), now: now)
            }
        }
        try node.run(.seconds(5))
        let status = node.engine.status(of: GroupSlot(rawValue: 0))
        #expect(status.state == .running && status.role == .leader)
        #expect(node.rare.restoresFailed == 1, "one event for one trouble")
    }

    @Test("A file that fails its own checks is damage")
    func damaged() throws {
        let (node, name) = try restarted()
        try fail(node, name, .damaged)
        #expect(node.engine.status(of: GroupSlot(rawValue: 0)).state == .damaged)
        #expect(node.engine.groups[0].record.isDamaged)
    }

    // MARK: Clusters

    @Test(
        "All nodes start on a program that can't read the states: nothing is lost",
        arguments: SearchSize.sample(1...4)
    )
    func allRefuse(seed: UInt64) {
        let cluster = snapshotCluster(seed: seed)
        write(1...35, to: cluster, on: cluster.elect())
        cluster.run(for: .seconds(1))
        for node in cluster.nodeIDs { cluster.changeProgram(of: node, refusesSnapshots: true) }
        for node in cluster.nodeIDs { cluster.restart(node) }
        cluster.run(for: .seconds(30))
        #expect(cluster.leader(of: "g") == nil)
        for node in cluster.nodeIDs { #expect(state(cluster, node) == .unrestored) }
        for node in cluster.nodeIDs { cluster.changeProgram(of: node, refusesSnapshots: false) }
        for node in cluster.nodeIDs { cluster.restart(node) }
        write(36...40, to: cluster, on: cluster.elect())
        cluster.expectInStep()
        cluster.expectHolds(Array(1...40))
        #expect(cluster.coverage[.restoresFailed] == 3)
        #expect(cluster.coverage[.statesLost] == 0)
        cluster.expectClean()
    }

    @Test(
        "One node can't read its state: the others lead and serve, and it votes",
        arguments: SearchSize.sample(1...4))
    func oneRefuses(seed: UInt64) throws {
        let cluster = snapshotCluster(seed: seed)
        let leader = cluster.elect()
        write(1...35, to: cluster, on: leader)
        cluster.run(for: .seconds(1))
        let node = seed % 2 == 0 ? leader : cluster.other(than: leader)
        cluster.changeProgram(of: node, refusesSnapshots: true)
        cluster.restart(node)
        cluster.elect(except: node)
        cluster.expectSoon { state(cluster, node) == .unrestored }
        // Through it, too: it sends them on.
        write(36...40, to: cluster, on: node)
        #expect(!cluster.look(.content, on: node, timeout: .seconds(1)).isDone)
        for _ in 0..<4 {
            cluster.transfer("g", to: node, on: cluster.elect())
            cluster.forceElection("g", on: node)
            cluster.run(for: .seconds(2))
            #expect(cluster.leader(of: "g") != node)
        }
        // Its vote and its log count: another one goes.
        let gone = try #require(cluster.leader(of: "g"))
        cluster.crash(gone)
        cluster.run(for: .seconds(2))
        let rest = cluster.elect(except: gone, within: .seconds(20))
        #expect(rest != node)
        write(41...60, to: cluster, on: rest)
        cluster.restart(gone)
        cluster.changeProgram(of: node, refusesSnapshots: false)
        cluster.restart(node)
        cluster.elect()
        cluster.expectInStep()
        cluster.expectHolds(Array(1...60))
        #expect(cluster.coverage[.statesLost] == 0)
        #expect(cluster.coverage[.replacementsBegun] == 0)
        cluster.expectClean()
    }

    @Test(
        "A state of another node that can't be used is fetched once, and kept",
        arguments: SearchSize.sample(1...4))
    func installed(seed: UInt64) {
        let cluster = snapshotCluster(seed: seed)
        let leader = cluster.elect()
        write(1...5, to: cluster, on: leader)
        let node = cluster.other(than: leader)
        cluster.changeProgram(of: node, refusesSnapshots: true)
        write(6...50, to: cluster, on: cluster.elect())
        cluster.run(for: .seconds(1))
        cluster.restart(node)
        cluster.expectSoon { state(cluster, node) == .unrestored }
        write(51...90, to: cluster, on: cluster.elect(except: node))
        cluster.run(for: .seconds(30))
        #expect(cluster.coverage[.snapshotsInstalled] == 1)
        #expect(cluster.coverage[.fetchesBegun] == 1)
        cluster.changeProgram(of: node, refusesSnapshots: false)
        cluster.restart(node)
        cluster.expectInStep()
        cluster.expectHolds(Array(1...90))
        #expect(cluster.coverage[.statesLost] == 0)
        cluster.expectClean()
    }

    @Test(
        "A replica without its state declines to lead, and writes don't wait",
        arguments: SearchSize.sample(1...4))
    func declines(seed: UInt64) {
        let cluster = snapshotCluster(seed: seed)
        write(1...35, to: cluster, on: cluster.elect())
        cluster.run(for: .seconds(1))
        let node = cluster.other(than: cluster.elect())
        cluster.changeProgram(of: node, refusesSnapshots: true)
        cluster.restart(node)
        cluster.expectSoon { state(cluster, node) == .unrestored }
        let leader = cluster.elect(except: node)
        cluster.run(for: .seconds(1))
        cluster.transfer("g", to: node, on: leader, timeout: .seconds(4))
        for id in UInt64(36)...60 {
            #expect(cluster.write(id, on: leader, timeout: .milliseconds(300)).isDone)
            cluster.run(for: .milliseconds(200))
        }
        #expect(cluster.leader(of: "g") == leader)
        // Before a shutdown the leader asks it again, and then the one that can.
        cluster.run(for: .seconds(5))
        cluster.handOver(leader)
        cluster.run(for: .milliseconds(200))
        #expect(![nil, leader, node].contains(cluster.leader(of: "g")))
        cluster.expectClean()
    }

    @Test func `a replica declines to lead until it has replayed its log`() {
        let cluster = makeCluster(seed: 1) { options in
            options.machines.place = .offLoop
            options.machines.delay = 2_000_000_000...2_000_000_000
        }
        let leader = cluster.elect()
        write(1...2, to: cluster, on: leader)
        cluster.run(for: .seconds(5))
        let node = cluster.other(than: leader)
        cluster.kill(node)
        cluster.restart(node)
        cluster.run(for: .milliseconds(700))
        cluster.transfer("g", to: node, on: leader, timeout: .seconds(30))
        cluster.run(for: .seconds(1))
        #expect(cluster.leader(of: "g") == leader)
        cluster.run(for: .seconds(25))
        #expect(cluster.leader(of: "g") == node)
    }

    @Test("A state that another version wrote is fetched once, and the next one again")
    func otherVersion() {
        let cluster = snapshotCluster(seed: 9)
        let leader = cluster.elect()
        write(1...5, to: cluster, on: leader)
        let node = cluster.other(than: leader)
        cluster.kill(node)
        write(6...50, to: cluster, on: cluster.elect())
        cluster.run(for: .seconds(1))
        for other in cluster.nodeIDs where other != node { cluster.rewriteSnapshots(on: other) }
        cluster.restart(node)
        cluster.run(for: .seconds(30))
        #expect(cluster.coverage[.offersReceived] > 10)
        #expect(cluster.coverage[.fetchesBegun] == 1)
        #expect(cluster.coverage[.snapshotsInstalled] == 0)
        write(51...80, to: cluster, on: cluster.elect(except: node))
        cluster.expectInStep()
        cluster.expectHolds(Array(1...80))
        cluster.expectClean()
    }

    @Test("A file that can't be read at the start is read a little later")
    func readLater() {
        let cluster = snapshotCluster(seed: 7)
        let leader = cluster.elect()
        write(1...35, to: cluster, on: leader)
        cluster.run(for: .seconds(1))
        cluster.kill(leader)
        cluster.failNextRestore(leader)
        cluster.restart(leader)
        cluster.expectInStep()
        cluster.expectHolds(Array(1...35))
        #expect(cluster.coverage[.restoresFailed] == 1)
        #expect(cluster.coverage[.statesLost] == 0)
        cluster.expectClean()
    }

    @Test("A replica that can't read its state goes when it is removed")
    func removed() {
        let cluster = snapshotCluster(seed: 8)
        let leader = cluster.elect()
        write(1...35, to: cluster, on: leader)
        cluster.run(for: .seconds(1))
        let node = cluster.other(than: leader)
        cluster.changeProgram(of: node, refusesSnapshots: true)
        cluster.restart(node)
        cluster.expectSoon { state(cluster, node) == .unrestored }
        cluster.changeMembers(
            of: "g", MembershipChange(remove: [node]), on: cluster.elect(except: node))
        cluster.expectSoon { cluster.strays(of: "g").isEmpty && !cluster.isChanging("g") }
        #expect(cluster.members(of: "g").count == 2)
        cluster.expectClean()
    }

    // MARK: Files that are needed again

    @Test("A replica that comes back to the very snapshot that it had keeps the file")
    func sameFileAgain() {
        let cluster = makeCluster(nodes: 5) { options in
            options.snapshots.tailEntries = 0
            options.snapshots.graceEntries = 0
            options.snapshots.chunkSizeBytes = 256
            options.snapshots.bytesPerSecond = 1_000
            // There is always a part on its way from the disk: who fetches is served on, although the
            // replica goes.
            options.disk.readDelay = 300_000_000...300_000_000
        }
        func lead(_ node: NodeID) {
            for _ in 0..<20 where cluster.leader(of: "g") != node {
                cluster.transfer("g", to: node, on: cluster.elect())
                cluster.run(for: .milliseconds(300))
            }
        }
        func isHere(_ node: NodeID) -> Bool { cluster.status(of: "g", on: node) != nil }
        cluster.elect()
        lead(1)
        // Node 2 is given the snapshot of node 1, so that both have the same.
        cluster.crash(2)
        cluster.crash(4)
        for id in UInt64(1)...300 { cluster.write(id, on: 1) }
        let taken = cluster.snapshot("g", on: 1)
        cluster.expectSoon { cluster.isEnded(taken) }
        cluster.restart(2)
        cluster.expectSoon { cluster.coverage[.snapshotsInstalled] == 1 }
        cluster.run(for: .seconds(1))
        // Node 4 fetches it from node 1, which has to go meanwhile.
        cluster.partition(2, 4)
        cluster.restart(4)
        cluster.expectSoon { cluster.coverage[.fetchesBegun] == 2 }
        lead(2)
        cluster.changeMembers(of: "g", MembershipChange(remove: [1]), on: 2)
        cluster.expectSoon { !isHere(1) }
        cluster.run(for: .milliseconds(200))
        #expect(cluster.snapshotCount(on: 1) == 1, "it isn't kept for node 4")
        // Node 1 comes back, and gets it from node 2, before node 4 is given up.
        cluster.partition([4])
        cluster.changeMembers(of: "g", MembershipChange(add: [.init(1, .learner)]), on: 2)
        cluster.expectSoon { cluster.coverage[.snapshotsInstalled] == 2 }
        #expect(isHere(1))
        cluster.run(for: .seconds(15))
        #expect(cluster.snapshotCount(on: 1) == 1)
        cluster.heal()
        cluster.kill(1)
        cluster.restart(1)
        cluster.expectInStep(within: .seconds(60))
        #expect(cluster.coverage[.statesLost] == 0)
        cluster.inspectDisks()
        cluster.expectClean()
    }
}

extension Cluster {
    /// The node's snapshots look as if another version of the program had written them.
    fileprivate func rewriteSnapshots(on node: NodeID) {
        let disk = nodes[position(of: node)].disk
        for file in disk.snapshots {
            let preamble = SnapshotFormat.preamble(file.name, version: 7)
            for (place, byte) in preamble.enumerated() {
                for bit in 0..<8 where (byte ^ file.bytes[place]) >> bit & 1 == 1 {
                    _ = disk.rot(file.name, bit: place * 8 + bit)
                }
            }
        }
    }

    fileprivate func expectSoon(
        sourceLocation: SourceLocation = #_sourceLocation, _ condition: () -> Bool
    ) {
        let holds = run(atMost: .seconds(40), lookingEvery: .milliseconds(5), until: condition)
        #expect(holds, "never; \(violations)", sourceLocation: sourceLocation)
    }
}

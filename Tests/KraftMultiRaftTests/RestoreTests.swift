import Foundation
import Testing

@testable import KraftEngine
@testable import KraftMultiRaft

/// A counter of two versions of a program; the other one doesn't know the snapshots of the first.
private struct Versioned: StateMachine {
    private var counter = Counter()
    private let isOther: Bool

    init(isOther: Bool = false) { self.isOther = isOther }

    mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 {
        counter.apply(command, at: context)
    }
    func answer(_ query: Counter.Query) -> Int64 { counter.answer(query) }
    func digest() -> UInt64 { counter.digest() }
    func snapshot() -> EncodedSnapshot<Counter> { counter.snapshot() }

    mutating func restore(from pieces: inout SnapshotPieces) throws {
        guard !isOther else { throw ByteReader.Malformed() }
        try counter.restore(from: &pieces)
    }
}

/// Snapshots that real nodes can't use or read for a while.
@Suite("Nodes that can't restore a state", .hangLimit)
struct RestoreTests {
    private func waitForFailure(
        _ events: inout KraftEvents.AsyncIterator
    ) async throws -> String {
        while let event = await events.next() {
            if case .restoreFailed(let group, let reason) = event {
                #expect(group.string == "g")
                return reason
            }
            if case .replicaDamaged(_, let reason) = event {
                Issue.record("taken for damage: \(reason)")
                break
            }
        }
        throw CancellationError()
    }

    @Test func `a program that can't read the states loses nothing, and the one before goes on`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            var nodes = try await cluster.startAll()
            for node in nodes { _ = try await node.createGroup("g") { Versioned() } }
            for result in await (try nodes[0].group("g", of: Versioned.self)).propose(
                Array(repeating: 2, count: 100))
            { _ = try result.get() }
            for node in nodes {
                // A linearizable read waits until its node has applied all of them.
                #expect(try await node.group("g", of: Versioned.self).read(.sum) == 200)
                _ = try await node.snapshot(of: "g")
            }

            await cluster.stopAll()
            nodes = try await cluster.startAll()
            for node in nodes {
                var events = node.events.makeAsyncIterator()
                _ = await events.next()
                let refusal = await #expect(throws: KraftError.self) {
                    try await node.createGroup("g") { Versioned(isOther: true) }
                }
                #expect(refusal?.code == .configuration && refusal?.group?.string == "g")
                let group = try node.group("g", of: Versioned.self)
                #expect(try await waitForFailure(&events).contains("refused"))
                #expect(try await node.status(of: "g").state == .unrestored)
                for read in [ReadConsistency.local, .linearizable] {
                    let error = await #expect(throws: KraftError.self) {
                        try await group.read(.sum, read)
                    }
                    #expect(error?.code == .unavailable)
                }
            }

            await cluster.stopAll()
            nodes = try await cluster.startAll()
            for node in nodes { _ = try await node.createGroup("g") { Versioned() } }
            for node in nodes {
                let group = try node.group("g", of: Versioned.self)
                #expect(try await group.read(.sum) == 200)
                #expect(try await node.status(of: "g").state == .running)
            }
        }
    }

    @Test func `a file that can't be read for a while is read as soon as it can be`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            var node = try await cluster.start(1)
            let before = try await node.createGroup("g") { Counter() }
            for _ in 0..<10 { _ = try await before.propose(3) }
            _ = try await node.snapshot(of: "g")
            await cluster.stop(1)

            // In its place a link that leads to itself, which is no missing file.
            let files = FileManager.default
            let folder = "\(cluster.folder)/1/snapshots"
            let name = try #require(try files.contentsOfDirectory(atPath: folder).max())
            try files.moveItem(atPath: "\(folder)/\(name)", toPath: "\(cluster.folder)/kept")
            try files.createSymbolicLink(
                atPath: "\(folder)/\(name)", withDestinationPath: name)

            node = try await cluster.start(1)
            var events = node.events.makeAsyncIterator()
            _ = await events.next()
            let group = try await node.createGroup("g") { Counter() }
            _ = try await waitForFailure(&events)
            #expect(try await node.status(of: "g").state == .unrestored)
            // Takes the link's place at once: the file is missing at no time.
            #expect(rename("\(cluster.folder)/kept", "\(folder)/\(name)") == 0)
            try await eventually("the state is there again") {
                try await node.status(of: "g").state == .running
            }
            #expect(try await group.read(.sum) == 30)
            #expect(try await group.propose(1) == 31)
        }
    }

    @Test func `what is written takes its name after the file that goes in the same turn`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let node = try await cluster.start(1)
            let name = SnapshotName.test(4)
            let write = SnapshotWrite(
                id: 1 << 40, name: name, offset: 0, bytes: [1, 2, 3], isLast: true)
            await node.running?.shared.run { driver in
                driver.engine.effects.snapshotWrites.append(write)
                driver.engine.effects.snapshotRemovals.append(name)
                driver.performEffects()
            }
            try await eventually("both are done") {
                await node.running?.shared.run { $0.snapshots.pendingCount } == 0
            }
            let path = "\(cluster.folder)/1/snapshots/\(name.fileName)"
            #expect(FileManager.default.fileExists(atPath: path))
        }
    }
}

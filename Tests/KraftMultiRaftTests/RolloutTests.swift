import Foundation
import KraftMultiRaft
import Testing

/// A sum, in a program of which several versions run at once.
private struct Account: SumMachine {
    enum Command: BinaryCodable {
        case add(Int64)
        /// Only the new version knows it.
        case double

        func encode(into writer: inout ByteWriter) {
            switch self {
            case .add(let number):
                writer.write(UInt8(0))
                writer.write(number)
            case .double: writer.write(UInt8(1))
            }
        }

        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            switch try reader.read(UInt8.self) {
            case 0: self = .add(try reader.read())
            case 1 where Account.isNew.isSet: self = .double
            default: throw ByteReader.Malformed()
            }
        }
    }

    /// Whether this process runs the new version.
    static let isNew = Flag()
    /// Whether this process runs a version that calculates something else.
    static let isFlawed = Flag()
    var sum: Int64 = 0

    mutating func apply(_ command: Command, at context: ApplyContext) -> Int64 {
        switch command {
        case .add(let number): sum += Account.isFlawed.isSet ? number + 1 : number
        case .double: sum *= 2
        }
        return sum
    }
}

/// Some nodes are in this process, the others in a child that was started or built differently.
@Suite("Rollouts that go wrong, on real processes", .serialized, .hangLimit)
struct RolloutTests {
    private typealias Peers = [NodeID: String]

    @Test("Of nodes with a list of three and nodes with a list of five, only one side serves")
    func lists() async throws {
        try await TestCluster.with(nodes: 5) { cluster in
            var nodes: [KraftMultiRaft] = []
            for id in [NodeID(3), 4, 5] { nodes.append(try await cluster.start(id)) }
            try await nodes[0].initializeCluster()
            for node in nodes { _ = try await node.createGroup("g") { Account() } }
            let folder = cluster.folder
            let three = cluster.addresses.filter { $0.key <= 3 }
            let child = Task {
                _ = await #expect(processExitsWith: .success) {
                    [folder = folder as String, three = three as [NodeID: String]] in
                    await RolloutTests.expectConflict(folder, three, voters: nil)
                }
            }
            // Only node 3 is in both lists.
            try await eventually("the conflict is known, and names both lists") {
                let conflict = await nodes[0].status().foundingConflict
                return conflict?.own.members == [1, 2, 3, 4, 5]
                    && conflict?.other.members == [1, 2, 3]
            }
            try RolloutTests.release(folder)
            _ = await child.value
            let group = try nodes[0].group("g", of: Account.self)
            #expect(try await group.propose(.add(1)) == 1)
        }
    }

    @Test("Two groups of one name that began with other voters end up serving nobody")
    func voters() async throws {
        try await TestCluster.with(nodes: 5) { cluster in
            // A node that meets a leader before it creates the group gets that leader's group.
            var first: [Group<Account>] = []
            for id in [NodeID(1), 2] {
                let node = try await cluster.start(id)
                try await node.initializeCluster()
                first.append(try await node.createGroup("g", voters: [1, 2, 3]) { Account() })
            }
            // So does one whose replica is empty and not open yet.
            _ = try await first[0].propose(.add(1))
            await cluster.stopAll()
            var groups: [Group<Account>] = []
            for id in [NodeID(3), 4, 5] {
                let node = try await cluster.start(id)
                try await node.initializeCluster()
                groups.append(try await node.createGroup("g") { Account() })
            }
            let folder = cluster.folder
            let peers = cluster.addresses
            let child = Task {
                _ = await #expect(processExitsWith: .success) {
                    [folder = folder as String, peers = peers as [NodeID: String]] in
                    await RolloutTests.expectConflict(folder, peers, voters: [1, 2, 3])
                }
            }
            for group in groups {
                try await eventually("a conflict through \(group.name)") {
                    await RolloutTests.isConflict(group, .add(1))
                }
            }
            try RolloutTests.release(folder)
            _ = await child.value
        }
    }

    @Test("Old nodes halt before a command of a new one, and catch up with the new version")
    func upgrade() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var nodes = [try await cluster.start(1), try await cluster.start(2)]
            try await nodes[0].initializeCluster()
            for node in nodes { _ = try await node.createGroup("g") { Account() } }
            let old = try nodes[0].group("g", of: Account.self)
            #expect(try await old.propose(.add(3)) == 3)
            let refused = await #expect(throws: KraftError.self) { try await old.propose(.double) }
            #expect(refused?.code == .badRequest)

            let child = RolloutTests.startChild(of: cluster, isFlawed: false)
            for node in nodes {
                try await eventually("the old version halts") {
                    try await node.status(of: "g").state == .halted
                }
                #expect(try await node.status(of: "g").halt?.cause == .undecodable)
            }
            try RolloutTests.release(cluster.folder)
            await child.value

            await cluster.stopAll()
            Account.isNew.set()
            nodes = [try await cluster.start(1), try await cluster.start(2)]
            for node in nodes { _ = try await node.createGroup("g") { Account() } }
            let new = try nodes[0].group("g", of: Account.self)
            #expect(try await new.propose(.add(1)) == 7)
        }
    }

    @Test("A replica that calculates something else is found and named")
    func difference() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let isReported = Flag()
            var nodes: [KraftMultiRaft] = []
            for id in [NodeID(1), 2] {
                let node = try await cluster.start(id) {
                    $0.timing.comparisonPause = .milliseconds(10)
                }
                try await node.initializeCluster()
                _ = try await node.createGroup("g") { Account() }
                nodes.append(node)
                Task {
                    for await case .replicasDiffer(_, let divergence) in node.events
                    where divergence.nodes == [3] { isReported.set() }
                }
            }
            let group = try nodes[0].group("g", of: Account.self)
            #expect(try await group.propose(.add(1)) == 1)

            let child = RolloutTests.startChild(of: cluster, isFlawed: true)
            try await eventually("node 3 is named") {
                _ = try await group.propose(.add(1))
                return isReported.isSet
            }
            try RolloutTests.release(cluster.folder)
            await child.value
        }
    }

    @Test("A node with another type of state machine under the group's name serves nothing")
    func otherType() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var nodes: [KraftMultiRaft] = []
            for id in [NodeID(1), 2, 3] {
                nodes.append(
                    try await cluster.start(id) { $0.timing.comparisonPause = .milliseconds(10) })
            }
            let group = try await nodes[0].createGroup("g") { Counter() }
            _ = try await nodes[1].createGroup("g") { Counter() }
            _ = try await group.propose(1)
            let other = try await nodes[2].createGroup("g") { LastValue() }
            try await eventually("a conflict on node 3") {
                _ = try await group.propose(1)
                return await RolloutTests.isConflict(other, 1)
            }
            let faultReason = try await nodes[2].status(of: "g").faultReason
            #expect(
                faultReason?.contains("LastValue") == true
                    && faultReason?.contains("Counter") == true)
            _ = try await group.propose(1)
        }
    }

    // MARK: In the child

    /// Runs node 3 in another process, with another version of the program.
    private static func startChild(
        of cluster: TestCluster, isFlawed: Bool
    ) -> Task<Void, Never> {
        let (folder, peers) = (cluster.folder, cluster.addresses)
        return Task {
            _ = await #expect(processExitsWith: .success) {
                [
                    folder = folder as String, peers = peers as [NodeID: String],
                    isFlawed = isFlawed as Bool
                ] in
                if isFlawed {
                    await RolloutTests.runFlawedVersion(folder, peers)
                } else {
                    await RolloutTests.runNewVersion(folder, peers)
                }
            }
        }
    }

    /// Starts nodes 1 and 2, and expects that their group ends up serving nobody.
    private static func expectConflict(_ folder: String, _ peers: Peers, voters: [NodeID]?) async {
        await run {
            var groups: [Group<Account>] = []
            for id in [NodeID(1), 2] {
                let node = try await start(id, folder, peers)
                groups.append(try await node.createGroup("g", voters: voters) { Account() })
            }
            for group in groups {
                try await eventually("a conflict") { await isConflict(group, .add(1)) }
            }
            try await awaitRelease(folder)
        }
    }

    /// Whether the group refuses a write because of another one of its name.
    private static func isConflict<S>(_ group: Group<S>, _ command: S.Command) async -> Bool {
        do {
            _ = try await group.propose(command, timeout: .milliseconds(500))
            return false
        } catch {
            return error.code == .conflict
        }
    }

    /// Node 3 leads, and writes what the others can't decode.
    private static func runNewVersion(_ folder: String, _ peers: Peers) async {
        await run {
            Account.isNew.set()
            let node = try await start(3, folder, peers)
            let group = try await node.createGroup("g") { Account() }
            // The old leader refuses it.
            let refused = await #expect(throws: KraftError.self) {
                try await group.propose(.double)
            }
            #expect(refused?.code == .badRequest)
            try await node.transferLeadership(of: "g", to: 3)
            #expect(try await group.propose(.double) == 6)
            try await awaitRelease(folder)
        }
    }

    private static func runFlawedVersion(_ folder: String, _ peers: Peers) async {
        await run {
            Account.isFlawed.set()
            _ = try await start(3, folder, peers).createGroup("g") { Account() }
            try await awaitRelease(folder)
        }
    }

    private static func start(
        _ node: NodeID, _ folder: String, _ peers: Peers
    ) async throws -> KraftMultiRaft {
        let kraft = try KraftMultiRaft(
            TestCluster.configuration(node, folder: folder, peers: peers))
        try await kraft.start()
        return kraft
    }

    /// Ends the process, with success unless `body` throws.
    private static func run(_ body: () async throws -> Void) async {
        do {
            try await body()
            exit(EXIT_SUCCESS)
        } catch {
            print("child: \(error)")
            exit(EXIT_FAILURE)
        }
    }

    // MARK: Between the two

    /// Lets the child end: the test has seen what it waits for.
    private static func release(_ folder: String) throws {
        try Data().write(to: URL(fileURLWithPath: "\(folder)/release"))
    }

    private static func awaitRelease(_ folder: String) async throws {
        try await eventually("the test lets this process end") {
            FileManager.default.fileExists(atPath: "\(folder)/release")
        }
    }
}

import Foundation
import Kraft
import Logging

/// Nodes in this process.
struct Cluster {
    var nodes: [KraftMultiRaft] = []

    init(
        in folder: String, peers: [NodeID: String], _ change: (inout KraftConfiguration) -> Void
    ) async throws {
        for (node, address) in peers.sorted(by: { $0.key < $1.key }) {
            var configuration = KraftConfiguration(
                node: node, dataDirectory: "\(folder)/\(node.rawValue)", listen: address,
                peers: peers)
            configuration.clusterID = "release"
            configuration.info = "node \(node.rawValue)"
            configuration.logger = Logger(label: "node \(node.rawValue)")
            configuration.logger.logLevel = .error
            // On a busy machine, no leader should be lost by accident.
            configuration.timing.beatInterval = .milliseconds(100)
            configuration.timing.electionTimeout = .seconds(3)
            configuration.timing.electionSpread = .milliseconds(200)
            configuration.requestTimeout = .seconds(30)
            configuration.log.segmentSizeBytes = 1 << 20
            configuration.log.batchSizeBytes = 128 << 10
            configuration.limits.commandSizeBytes = 32 << 10
            configuration.limits.appendSizeBytes = 32 << 10
            configuration.snapshots.tailEntries = 2
            change(&configuration)
            let kraft = try KraftMultiRaft(configuration)
            try await kraft.start()
            nodes.append(kraft)
        }
    }

    /// Opens a group on its first voters, or on all nodes. Returns their handles.
    func open<S: StateMachine & Sendable>(
        _ name: String, voters: [NodeID]? = nil, options: GroupOptions = .init(),
        _ make: @Sendable () -> S
    ) async throws -> [Group<S>] {
        var groups: [Group<S>] = []
        for kraft in nodes where voters?.contains(kraft.node) ?? true {
            groups.append(try await kraft.createGroup(name, voters: voters, options: options, make))
        }
        return groups
    }

    func changeMembers(
        of name: String, add: [MembershipChange.Addition] = [], remove: [NodeID] = []
    ) async throws {
        let change: ChangeID = try await nodes[0].changeMembers(of: name, add: add, remove: remove)
        try await eventually { try await nodes[0].state(of: change) == .done }
    }

    /// Waits until all nodes have the same state of a group, with all that was acknowledged.
    func awaitAgreement(_ name: String) async throws {
        try await eventually {
            var states: Set<[UInt64]> = []
            for kraft in nodes {
                let (digest, index) = try await kraft.digest(of: name)
                states.insert([digest, index.rawValue])
            }
            return states.count == 1
        }
    }

    func shutdown() async {
        await withTaskGroup(of: Void.self) { tasks in
            for kraft in nodes { tasks.addTask { await kraft.shutdown() } }
        }
    }
}

/// Free addresses on loopback, below the ports that the system gives to outgoing connections.
func freeAddresses(_ count: Int) throws -> [String] {
    let free = (10_000..<20_000 as Range<UInt16>).shuffled().lazy.filter { port in
        #if os(Linux)
            let probe = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        #else
            let probe = socket(AF_INET, SOCK_STREAM, 0)
        #endif
        defer { close(probe) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        return withUnsafeBytes(of: address) {
            bind(probe, $0.bindMemory(to: sockaddr.self).baseAddress!, socklen_t($0.count)) == 0
        }
    }
    var addresses: [String] = []
    for port in free {
        addresses.append("127.0.0.1:\(port)")
        if addresses.count == count { return addresses }
    }
    throw Failure(description: "there are no \(count) free ports")
}

func numbered(_ addresses: some Collection<String>) -> [NodeID: String] {
    Dictionary(uniqueKeysWithValues: zip((1...).lazy.map { NodeID($0) }, addresses))
}

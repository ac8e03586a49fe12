import KraftKeyValue
import KraftMultiRaft
import Synchronization

/// Carries out the orders about a keyspace on one node.
final class KeyspaceHost: Sendable {
    private static let timeLimit: Duration = .seconds(280)
    /// How many values are written with one call, and how many calls at once.
    private static let (fillBatch, fillCalls) = (64, 8)

    private let kraft: KraftMultiRaft
    private let writers = Mutex<KeyWriters?>(nil)

    init(_ kraft: KraftMultiRaft) { self.kraft = kraft }

    private static func router() throws -> Router {
        try .range([
            KeyRange("", to: BenchKeyspace.border, group: name(BenchKeyspace.large)),
            KeyRange(BenchKeyspace.border, to: nil, group: name(BenchKeyspace.other)),
        ])
    }

    private static func name(_ text: String) -> GroupName {
        guard let name = GroupName(text) else { preconditionFailure("\(text) must be legal") }
        return name
    }

    func perform(_ order: KeyspaceOrder) async throws -> Answer {
        switch order {
        case .open:
            for name in [BenchKeyspace.large, BenchKeyspace.other] {
                _ = try await kraft.createGroup(name) { KeyValueStore() }
            }
        case .own:
            let router = try KeyspaceHost.router()
            for name in [BenchKeyspace.large, BenchKeyspace.other] {
                let part = router.part(of: KeyspaceHost.name(name))
                try await kraft.own(part ?? KeyPart(noneOf: .key), by: name)
            }
        case .fill(let numbers, let size): try await fill(numbers, valueSizeBytes: size)
        case .snapshot:
            _ = try await kraft.snapshot(
                of: BenchKeyspace.large, timeout: KeyspaceHost.timeLimit)
        case .write(let settings):
            let made = KeyWriters(kraft, try KeyspaceHost.router(), settings)
            writers.withLock { $0 = made }
            made.start()
            return .began(made.begun)
        case .split: try await split()
        case .move(let numbers):
            let (start, end) = (numbers.lowerBound, numbers.upperBound)
            guard
                let part = KeyPart(
                    .key, from: Array(BenchKeyspace.key(start).utf8),
                    to: Array(BenchKeyspace.key(end).utf8))
            else { throw BenchFailure("no keys to move") }
            try await kraft.move(part, from: BenchKeyspace.large, to: BenchKeyspace.other)
                .finished()
        case .end:
            guard let writers = writers.withLock({ $0 }) else { throw BenchFailure("no clients") }
            return .timeline(await writers.end())
        case .look: return .replicas(try await look())
        }
        return .done
    }

    private func fill(_ numbers: Range<Int>, valueSizeBytes: Int) async throws {
        let group = try kraft.group(BenchKeyspace.large, of: KeyValueStore.self)
        let epoch = try await kraft.status(of: BenchKeyspace.large).epoch
        let value = [UInt8](repeating: 0x5A, count: valueSizeBytes)
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            let starts = stride(
                from: numbers.lowerBound, to: numbers.upperBound, by: KeyspaceHost.fillBatch)
            for (call, start) in starts.enumerated() {
                if call >= KeyspaceHost.fillCalls { _ = try await tasks.next() }
                let batch = start..<min(numbers.upperBound, start + KeyspaceHost.fillBatch)
                tasks.addTask {
                    let commands = batch.compactMap { number in
                        KeyValueStore.Key(BenchKeyspace.key(number)).map {
                            KeyValueStore.Command.put($0, value: value)
                        }
                    }
                    let results = await group.propose(commands, route: epoch)
                    for result in results { _ = try result.get() }
                }
            }
            try await tasks.waitForAll()
        }
    }

    private func split() async throws {
        let status = try await kraft.status(of: BenchKeyspace.large)
        guard let owned = status.owned,
            let middle = try await kraft.middle(of: owned, in: BenchKeyspace.large),
            let rest = KeyPart(.key, from: middle)
        else { throw BenchFailure("the group can't be split") }
        try await kraft.split(
            BenchKeyspace.large, off: owned.intersection(rest), into: BenchKeyspace.half,
            at: status.epoch)
        while try await kraft.status(of: BenchKeyspace.large).splitOff != nil {
            try await Task.sleep(for: .milliseconds(5))
        }
    }

    /// Only the digests of the groups.
    private func look() async throws -> [ReplicaTally] {
        var tallies: [ReplicaTally] = []
        for name in [BenchKeyspace.large, BenchKeyspace.half, BenchKeyspace.other] {
            let (digest, index) = try await kraft.digest(of: name)
            tallies.append(
                ReplicaTally(
                    group: name, applied: Checksum(), damagedCount: 0, digest: digest,
                    appliedIndex: index.rawValue))
        }
        return tallies
    }
}

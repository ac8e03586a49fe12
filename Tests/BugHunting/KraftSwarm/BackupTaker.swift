import KraftEngine
import KraftKeyValue
import KraftRouting
import KraftTestKit
import RaftCore

/// Tries once to take a cut of a simulation's groups. Each node gets its requests at another moment.
final class BackupTaker {
    typealias Contents = BackupContents<KeyValueStore>

    private let simulation: Simulation<LedgerStore>
    private var random: SeededRandom
    private let cut: UInt64
    private let then: ([String: [UInt8]]?) -> Void
    private var marks: [(mark: BackupMark, node: NodeID)] = []
    private var frozen: [(name: String, group: FrozenGroup)] = []
    private var awaited = 0

    /// - `then`: gets the files by name; nil if the groups had no moment together.
    init(
        _ simulation: Simulation<LedgerStore>, cut: UInt64,
        then: @escaping ([String: [UInt8]]?) -> Void
    ) {
        (self.simulation, self.cut, self.then) = (simulation, cut, then)
        random = SeededRandom(seed: cut, stream: 5_100)
    }

    private var names: [String] { simulation.groupNames.map(\.string) }

    private func soon(_ body: @escaping () -> Void) {
        simulation.after(.milliseconds(random.number(in: 0...20)), body)
    }

    func start() {
        // A cut must also be right if the pause ends too early.
        let pause = Nanoseconds.milliseconds(random.pick(1, 15, 300, 300, 300))
        awaited = simulation.nodeIDs.count
        for node in simulation.nodeIDs {
            soon { [self] in
                for name in names { simulation.pauseProposals(of: name, on: node, for: pause) }
                takeMarks(on: node, looksLeft: 10)
            }
        }
    }

    private func takeMarks(on node: NodeID, looksLeft: Int) {
        guard looksLeft == 0 || names.allSatisfy({ simulation.isAtRest($0, on: node) }) else {
            return soon { [self] in takeMarks(on: node, looksLeft: looksLeft - 1) }
        }
        marks += names.compactMap { simulation.backupMark(of: $0, on: node) }.map { ($0, node) }
        awaited -= 1
        guard awaited == 0 else { return }
        let all = marks
        marks.removeAll { old in
            all.contains { $0.mark.name == old.mark.name && $0.mark.term > old.mark.term }
        }
        guard Cut(marks.map(\.mark)).gap == nil else { return end(nil) }
        awaited = marks.count
        for (mark, node) in marks { soon { [self] in freeze(mark, on: node) } }
    }

    private func freeze(_ mark: BackupMark, on node: NodeID) {
        let name = mark.name.string
        simulation.read(
            on: node, group: name, .get(Bank.accounts[0]), timeout: .seconds(1), route: mark.epoch
        ) { [self] outcome in
            soon { [self] in
                if outcome.isDone, let group = simulation.freeze(mark, on: node, cut: cut) {
                    frozen.append((name, group))
                }
                simulation.pauseProposals(of: name, on: node, for: nil)
                awaited -= 1
                guard awaited == 0 else { return }
                // The groups go on before their states are read.
                soon { [self] in end(frozen.count == marks.count ? files() : nil) }
            }
        }
    }

    private func files() -> [String: [UInt8]] {
        var files: [String: [UInt8]] = [:]
        for (name, group) in frozen {
            var group = group
            while let chunk = try? group.next(), !chunk.isEmpty {
                files[name, default: []] += chunk
            }
        }
        return files
    }

    private func end(_ files: [String: [UInt8]]?) {
        for node in simulation.nodeIDs {
            for name in names { simulation.pauseProposals(of: name, on: node, for: nil) }
        }
        then(files)
    }

    static func contents(of files: [String: [UInt8]]) throws(KraftError) -> Contents {
        let open: Contents.Open = { name in
            var unread = files[name] ?? []
            return {
                defer { unread = [] }
                return unread
            }
        }
        return try Contents(
            files: Array(files.keys), firstPart: { _ in nil }, make: { KeyValueStore() }, open: open
        )
    }
}

extension KeyValueStore {
    /// Empty if the account isn't here.
    func bookings(of account: Key) -> [UInt64] {
        guard case .value(let value, _) = answer(.get(account)) else { return [] }
        return value.withUnsafeBytes { Bank.bookings(in: $0) }
    }
}

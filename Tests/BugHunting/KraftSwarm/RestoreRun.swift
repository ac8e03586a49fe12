import KraftEngine
import KraftKeyValue
import KraftRouting
import KraftTestKit
import RaftCore

/// Restores a bank's backup into a new cluster with other borders, while a swarm's faults happen.
///
/// The restore is killed at any step and run again. Clients read and write from the moment at which
/// all groups are closed. Whatever they are told must follow from the whole backup.
final class RestoreRun {
    private static let names = ["new-0", "new-1", "new-2"]
    private static let parts = [("", "c"), ("c", "f"), ("f", nil)].compactMap {
        (start: String, end: String?) in
        KeyPart(.key, from: Array(start.utf8), to: end.map { Array($0.utf8) })
    }

    private let simulation: Simulation<LedgerStore>
    private let injector: FaultInjector<LedgerStore>
    private let contents: BackupTaker.Contents
    /// All of the backup.
    private let whole: KeyValueStore
    private var random: SeededRandom
    private var plan: RestorePlan
    private var killsLeft = 3
    private var isOpening = false
    private var hasClients = false
    private var isDone = false
    private(set) var counts = Counts()

    init(
        _ contents: BackupTaker.Contents, whole: KeyValueStore, seed: UInt64,
        log: ((String) -> Void)?
    ) {
        var plan = Plan.drawn(from: ~seed)
        (plan.nodes, plan.groups) = (3, 1)
        plan.faults.removeAll { !$0.fault.isOfKeyspaces }
        plan.options.checks.commandsAreUnique = false
        // A restore needs the newest format.
        plan.options.beginsWithOldestFormat = false
        plan.options.limits.commandSizeBytes = 1_024
        simulation = Simulation(
            seed: seed, nodes: 3, groups: RestoreRun.names, options: plan.options,
            voters: { _ in [1, 2, 3] }, makeMachine: { _ in LedgerStore() })
        simulation.log = log
        injector = FaultInjector(simulation, plan)
        var contents = contents
        contents.sliceSizeBytes = 512
        (self.contents, self.whole) = (contents, whole)
        random = SeededRandom(seed: seed, stream: 5_200)
        self.plan = RestorePlan(backup: contents.id, attempt: 0)
    }

    /// Returns what went wrong.
    func run() -> [Violation] {
        keepAlive()
        injector.start()
        look()
        _ = simulation.run(atMost: .seconds(3)) { isDone }
        injector.endFaults()
        simulation.run(for: .milliseconds(500))
        injector.startGroups()
        let isWhole = simulation.run(atMost: .seconds(120), lookingEvery: .milliseconds(50)) {
            isDone
                && RestoreRun.names.allSatisfy {
                    simulation.leader(of: $0) != nil && simulation.isInStep($0)
                }
        }
        if isWhole {
            judge(leaders: RestoreRun.names.map { simulation.leader(of: $0) ?? 1 })
        } else if simulation.violations.isEmpty {
            simulation.report((.liveness, "a restore doesn't end"))
        }
        defer { simulation.close() }
        return simulation.violations
    }

    private func keepAlive() {
        simulation.after(.milliseconds(300)) { [self] in
            for node in simulation.nodeIDs { simulation.restart(node) }
            keepAlive()
        }
    }

    private func soon(_ body: @escaping () -> Void) {
        simulation.after(.milliseconds(random.number(in: 1...10)), body)
    }

    // MARK: The restore

    private func mark(_ place: Int) -> (mark: BackupMark, node: NodeID)? {
        let (name, part) = (RestoreRun.names[place], RestoreRun.parts[place])
        guard let node = simulation.leader(of: name) else { return nil }
        return simulation.backupMark(of: name, on: node, firstPart: part).map { ($0, node) }
    }

    private func look() {
        let found = RestoreRun.names.indices.compactMap(mark)
        guard found.count == RestoreRun.names.count else { return soon(look) }
        // One group at a time, so that a kill can come between any two.
        func first(_ marks: [BackupMark]) -> (mark: BackupMark, node: NodeID)? {
            found.first { $0.mark == marks.first }
        }
        switch plan.step(found.map(\.mark), isOpening: isOpening) {
        case .refuse(let used, _):
            // Clients have written since a killed restore opened the last group.
            isDone = found.allSatisfy { plan.isWhole($0.mark) && !$0.mark.isClosed }
            if !isDone { simulation.report((.liveness, "a restore is refused because of \(used)")) }
        case .close(let marks):
            guard let (mark, node) = first(marks), let order = plan.closing(mark) else { return }
            send(order, mark, node, then: look)
        case .load(let marks):
            if !hasClients { beginClients() }
            guard let (mark, node) = first(marks),
                let load = try? contents.loads(for: [mark.owned]).first
            else { return simulation.report((.transactions, "a backup can't be read again")) }
            send(load, mark, node)
        case .open(let marks):
            judge(leaders: found.map(\.node))
            isOpening = true
            guard let (mark, node) = first(marks) else {
                isDone = true
                return
            }
            send(.open(backup: plan.backup, digest: mark.digest), mark, node, then: look)
        }
    }

    private func send(_ load: RestoreLoad<KeyValueStore>, _ mark: BackupMark, _ node: NodeID) {
        var load = load
        guard let piece = try? load.next(for: mark, plan) else { return look() }
        counts.count("pieces restored")
        // A piece may arrive twice.
        if random.chance(50) { simulation.restore(.load(piece), into: mark.name.string, on: node) }
        send(.load(piece), mark, node) { [self, load] in send(load, mark, node) }
    }

    private func send(
        _ order: RestoreOrder, _ mark: BackupMark, _ node: NodeID, then: @escaping () -> Void
    ) {
        let request = simulation.restore(order, into: mark.name.string, on: node)
        guard killsLeft == 0 || !random.chance(80) else {
            // The order is still on its way when the next run begins.
            killsLeft -= 1
            counts.count("restores killed")
            (plan, isOpening) = (RestorePlan(backup: plan.backup, attempt: plan.attempt + 1), false)
            return soon(look)
        }
        wait(for: request, then: then)
    }

    private func wait(for request: RequestID, then: @escaping () -> Void) {
        soon { [self] in
            guard simulation.isEnded(request) else { return wait(for: request, then: then) }
            if simulation.isDone(request) { then() } else { look() }
        }
    }

    // MARK: Clients

    private func beginClients() {
        hasClients = true
        request()
    }

    private func request() {
        guard !isDone else { return }
        let account = random.pick(Bank.accounts)
        let place = RestoreRun.parts.firstIndex { $0.contains(account.bytes) } ?? 0
        let (name, node) = (RestoreRun.names[place], random.pick(simulation.nodeIDs))
        let expected = whole.bookings(of: account)
        func served(isRight: Bool) {
            counts.count("served after restores")
            if !isRight { simulation.report((.transactions, "\(name) serves a part of a backup")) }
        }
        if random.chance(500) {
            simulation.read(on: node, group: name, .get(account), route: .first) { outcome in
                guard let answer = outcome.value else { return }
                var bookings: [UInt64] = []
                if case .value(let value, _) = answer {
                    bookings = value.withUnsafeBytes { Bank.bookings(in: $0) }
                }
                served(isRight: bookings.starts(with: expected))
            }
        } else {
            var booking = Transaction()
            booking.add(.append(account, value: [UInt8](repeating: 0, count: 8)))
            let old = account.bytes.withUnsafeBytes { whole.version(of: $0) }
            simulation.propose(on: node, group: name, .atomic(booking), route: .first) { outcome in
                guard case .done(let replies)? = outcome.value,
                    case .appended(let version, let length)? = KeyValueStore.Reply(
                        bytes: replies[0])
                else { return }
                served(isRight: version > old && Int(length) > 8 * expected.count)
            }
        }
        soon(request)
    }

    /// All groups must have their accounts as in the backup, and perhaps what clients have added.
    private func judge(leaders: [NodeID]) {
        for (place, name) in RestoreRun.names.enumerated() {
            guard let store = simulation.machine(of: name, on: leaders[place])?.store else {
                continue
            }
            for account in Bank.accounts {
                let isOwn = RestoreRun.parts[place].contains(account.bytes)
                let expected = isOwn ? whole.bookings(of: account) : []
                guard store.hasLocks || store.bookings(of: account).filter({ $0 != 0 }) != expected
                else { continue }
                return simulation.report((.transactions, "\(name) differs from the backup"))
            }
        }
    }
}

import KraftCalls
import KraftKeyValue
import KraftKeyValueCalls
import KraftTestKit

extension SeedReport {
    package static func ofTransactions(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        BankRun(seed: seed, log: log).run()
    }
}

/// Runs one seed of a bank (see `Bank`) whose accounts are in several groups.
///
/// Half of the transactions belong to sessions: their clients send them again until they know the outcome.
/// In the end nothing may be left behind, and one order of all transactions must explain every answer.
///
/// Backups are taken at any moment. Each counts as a transaction that reads all accounts, and one of them is restored:
/// see `RestoreRun`.
final class BankRun: TransactionStage, @unchecked Sendable {
    private static let clientCount = 4
    /// So often a client sends a transaction again.
    private static let sendLimit = 10
    private static let noAnswer = Transaction.Outcome.failed(
        KraftError(.outcomeUnknown, "the connection to the node is lost"))

    private var bank = Bank()
    /// How many bookings each account had at which version, when a client read it.
    private var known = Bank.accounts.map { _ in (count: 0, version: LogIndex.zero) }
    /// Open sessions that no client uses, with their next numbers.
    private var sessions: [SessionTag] = []
    /// The backup that is restored in the end, and all its accounts.
    private var backup: (contents: BackupContents<KeyValueStore>, whole: KeyValueStore)?
    private let log: ((String) -> Void)?

    init(seed: UInt64, log: ((String) -> Void)? = nil) {
        self.log = log
        super.init(
            .drawn(from: seed), log: log, borders: Bank.accounts.map(\.bytes),
            counting: [
                "committed", "committed in sessions", "sent again", "without effect", "unknown",
                "reads", "backups", "backups given up", "backups with open transactions",
                "backups with keys on their way", "pieces restored", "restores killed",
                "served after restores",
            ]
        ) { try KeyspaceDefinition(adopting: $0, $1) { KeyValueStore() } }
    }

    func run() -> SeedReport {
        var report = run { [self] in
            await openSessions()
            for _ in 0..<BankRun.clientCount { repeatedly(every: 2...50) { [self] in await act() } }
            repeatedly(every: 100...600) { [self] in await backUp() }
        } judge: { [self] in
            judge($0.compactMap { $0.value(as: KeyValueStore.self) })
        }
        if report.violations.isEmpty, let (contents, whole) = backup {
            let restore = RestoreRun(contents, whole: whole, seed: cluster.seed, log: log).run()
            report.violations = restore.violations
            report.counts += restore.counts
            report.simulated = Nanoseconds(report.simulated.rawValue + restore.simulated.rawValue)
        }
        return report
    }

    /// Later groups get copies of them, because they are all split off the first one.
    private func openSessions() async {
        for number in 1...UInt64(BankRun.clientCount) {
            let id = SessionID(number)
            let change = SessionChange.open(id, ttlMilliseconds: SessionChange.ttlLimitMilliseconds)
            guard (try? await keyspace.change(change, in: firstGroup, timeout: .seconds(2))) != nil
            else { continue }
            sessions.append(SessionTag(session: id, sequence: 1))
        }
    }

    // MARK: Clients

    private func act() async {
        let number = bank.nextNumber
        guard random.chance(800) else {
            return await read(random.below(Bank.accounts.count), number)
        }
        let deal = random.chance(200) ? Bank.audit : transfer(number)
        bank.begin(deal, at: simulation.now)
        let session = random.chance(500) ? sessions.popLast() : nil
        let outcome = await send(Bank.transaction(for: deal), in: session)
        simulation.report(bank.end(number, outcome, at: simulation.now))
        switch outcome {
        case .committed:
            counts.count("committed")
            if session != nil { counts.count("committed in sessions") }
        case .failed(let error) where error.code == .outcomeUnknown: counts.count("unknown")
        case .refused, .failed: counts.count("without effect")
        }
        if let session {
            sessions.append(SessionTag(session: session.session, sequence: session.sequence + 1))
        }
    }

    /// In a session, the transaction is sent again until its outcome is known.
    private func send(_ transaction: Transaction, in session: SessionTag?) async
        -> Transaction.Outcome
    {
        for attempt in 0..<BankRun.sendLimit {
            let sent = Environment.spawn { [keyspace] in
                await keyspace.perform(transaction, in: session, timeout: .seconds(2))
            }
            // Some clients lose the connection, and go to another node while this one still works.
            let hangsUp = session != nil && random.chance(150)
            if hangsUp { await sleep(5...40) }
            let outcome = hangsUp ? BankRun.noAnswer : await sent.value
            // The error of a later attempt says nothing about the earlier ones.
            guard session != nil, case .failed(let error) = outcome,
                error.code == .outcomeUnknown || attempt > 0
            else { return outcome }
            counts.count("sent again")
            await sleep(0...20)
        }
        return BankRun.noAnswer
    }

    private func transfer(_ number: Int) -> Bank.Deal {
        var accounts = Array(Bank.accounts.indices)
        random.shuffle(&accounts)
        accounts = Array(accounts.prefix(random.number(in: 2...4)))
        var deal = Bank.transfer(number, between: accounts, &random)
        if random.chance(250) {
            // It may not be among the others.
            let account = random.below(known.count)
            let (count, version) = known[account]
            deal.conditions = [.init(account: account, count: count, version: version)]
        }
        return deal
    }

    /// Reads an account outside of a transaction.
    private func read(_ account: Int, _ number: Int) async {
        bank.begin(Bank.Deal(steps: [.init(account: account)]), at: simulation.now)
        guard let found = try? await keyspace.get(Bank.accounts[account]) else { return }
        let bookings = found.value.withUnsafeBytes { Bank.bookings(in: $0) }
        known[account] = (bookings.count, found.version)
        bank.note(found.version, of: account, count: bookings.count)
        counts.count("reads")
        simulation.report(bank.read(number, [bookings], at: simulation.now))
    }

    // MARK: Backups

    /// Keys are on their way only for moments.
    override func willMoveKeys() { if random.chance(500) { spawn { [self] in await backUp() } } }

    private func backUp() async {
        let (number, files) = (bank.nextNumber, MemoryBackup())
        bank.begin(Bank.audit, at: simulation.now)
        let nodes = cluster.backupNodes(of: BankRun.keyspace)
        do throws(KraftError) {
            _ = try await ClusterBackup([(nodes, files)], timeout: .seconds(1)).run()
        } catch {
            simulation.note("a backup has failed: \(error)")
            return counts.count("backups given up")
        }
        guard let contents = try? files.contents({ KeyValueStore() }), contents.isOneCut,
            let whole = try? contents.loads(for: [KeyPart(allOf: .key)]).first?.machine
        else { return simulation.report((.ownership, "a backup doesn't have each key once")) }
        counts.count("backups")
        if contents.openTransactionCount > 0 { counts.count("backups with open transactions") }
        if contents.hasKeysOnTheirWay { counts.count("backups with keys on their way") }
        let accounts = Bank.accounts.map { whole.bookings(of: $0) }
        simulation.report(bank.read(number, accounts, at: simulation.now))
        if backup == nil || random.chance(500) { backup = (contents, whole) }
    }

    // MARK: The end

    private func judge(_ stores: [KeyValueStore]) {
        let accounts = Bank.accounts.map { account in
            let values = stores.compactMap { store -> [UInt64]? in
                guard case .value(let value, _) = store.answer(.get(account)) else { return nil }
                return value.withUnsafeBytes { Bank.bookings(in: $0) }
            }
            if values.count > 1 {
                simulation.report((.ownership, "\(values.count) groups have the same account"))
            }
            return values.first ?? []
        }
        for finding in bank.findings(accounts) { simulation.report(finding) }
    }
}

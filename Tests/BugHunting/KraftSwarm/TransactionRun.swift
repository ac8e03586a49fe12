import KraftEngine
import KraftKeyValue
import KraftRouting
import KraftTestKit
import RaftCore

extension SeedReport {
    package static func ofTransactions(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        TransactionRun(seed: seed, log: log).run()
    }
}

/// Runs one seed of a bank (see `Bank`) whose accounts are in several groups.
///
/// Half of the transactions belong to sessions: their clients send them again until they know the outcome.
/// In the end nothing may be left behind, and one order of all transactions must explain every answer.
///
/// Backups are taken at any moment. Each counts as a transaction that reads all accounts, and one of them is restored:
/// see `RestoreRun`.
final class TransactionRun: TransactionStage<LedgerStore> {
    /// What a client wants.
    private struct Wish {
        /// Its number in the bank.
        var deal: Int
        var transaction: Transaction
        /// With this tag, the transaction takes effect once, however often it is sent.
        var session: SessionTag?
        var sendCount = 0
    }

    private var bank = Bank()
    /// How many bookings each account had at which version, when a client read it.
    private var known = Bank.accounts.map { _ in (count: 0, version: LogIndex.zero) }
    /// Open sessions that no client uses, with their next numbers.
    private var sessions: [SessionTag] = []
    /// The backup that is restored in the end, and all its accounts.
    private var backup: (contents: BackupTaker.Contents, whole: KeyValueStore)?

    private static let clientCount = 4
    /// So often a client sends a transaction again.
    private static let sendLimit = 10

    init(seed: UInt64, log: ((String) -> Void)? = nil) {
        super.init(
            seed: seed, log: log, borders: Bank.accounts.map(\.bytes),
            counting: [
                "committed", "committed in sessions", "sent again", "without effect", "unknown",
                "reads", "backups", "backups given up", "backups with open transactions",
                "backups with keys on their way", "pieces restored", "restores killed",
                "served after restores",
            ]
        ) { LedgerStore() }
    }

    func run() -> SeedReport {
        keepAlive()
        found()
        openSessions()
        injector.start()
        for _ in 0..<TransactionRun.clientCount { begin() }
        changeGroups()
        sweep()
        backUpNowAndThen()
        simulation.run(for: plan.duration)
        calmDown()
        judge()
        var report = SeedReport(simulation, counts)
        if report.violations.isEmpty, let (contents, whole) = backup {
            let restore = RestoreRun(
                contents, whole: whole, seed: simulation.seed, log: simulation.log)
            report.violations = restore.run()
            report.counts += restore.counts
        }
        simulation.close()
        return report
    }

    /// Later groups get copies of them, because they are all split off the first one.
    private func openSessions() {
        let first = TransactionRun.names[0].string
        guard let leader = simulation.leader(of: first) else { return }
        for number in 1...UInt64(TransactionRun.clientCount) {
            let tag = SessionTag(session: SessionID(number), sequence: 1)
            simulation.changeSessions(
                on: leader, group: first,
                .open(tag.session, ttlMilliseconds: SessionChange.ttlLimitMilliseconds)
            ) { [self] outcome in
                if outcome.isDone { sessions.append(tag) }
            }
        }
        simulation.run(for: .milliseconds(500))
    }

    // MARK: Clients

    private func beginSoon() { after(2...50) { [self] in begin() } }

    private func begin() {
        guard !isStopped else { return }
        let number = bank.nextNumber
        guard random.chance(800) else {
            let account = random.below(Bank.accounts.count)
            bank.begin(Bank.Deal(steps: [.init(account: account)]), at: simulation.now)
            return read(account, number)
        }
        let deal = random.chance(200) ? Bank.audit : transfer(number)
        bank.begin(deal, at: simulation.now)
        let session = random.chance(500) ? sessions.popLast() : nil
        send(Wish(deal: number, transaction: Bank.transaction(for: deal), session: session))
    }

    private func send(_ old: Wish) {
        var wish = old
        wish.sendCount += 1
        let call = send(wish.transaction, in: wish.session, isRepeated: old.sendCount > 0) {
            [self, wish] in take($0, for: wish)
        }
        // Some clients lose the connection, and send the transaction to another node while this one still carries
        // it out.
        if wish.session != nil, random.chance(150) { after(5...40) { [self] in hangUp(call) } }
    }

    private func take(_ outcome: Transaction.Outcome, for wish: Wish) {
        var known = outcome
        if case .failed(let error) = outcome, error.code == .sessionExpired, wish.sendCount > 1 {
            // That says nothing about the attempts before.
            known = TransactionRun.noAnswer
        }
        simulation.report(bank.end(wish.deal, known, at: simulation.now))
        let session = wish.session
        switch outcome {
        case .committed:
            counts.count("committed")
            if session != nil { counts.count("committed in sessions") }
        case .failed(let error) where error.code == .outcomeUnknown:
            if session != nil, wish.sendCount < TransactionRun.sendLimit {
                counts.count("sent again")
                return send(wish)
            }
            counts.count("unknown")
        case .failed(let error) where error.code == .sessionExpired:
            // A wall clock has jumped. Nobody uses that session again.
            counts.count("unknown")
            return beginSoon()
        case .refused, .failed: counts.count("without effect")
        }
        if let session {
            sessions.append(
                SessionTag(session: session.session, sequence: session.sequence + 1))
        }
        beginSoon()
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
    ///
    /// - `lock`: the one that was met first. Later ones needn't be waited for.
    private func read(_ account: Int, _ number: Int, past lock: LogIndex? = nil) {
        let key = Bank.accounts[account]
        let (route, node) = (router.route(key.bytes), random.pick(nodes))
        let query = lock.map { KeyValueStore.Query.getPast(key, locksAfter: $0) }
        simulation.read(
            on: node, group: route.group.string, query ?? .get(key), timeout: .seconds(1),
            route: route.epoch
        ) { [self] outcome in
            switch outcome {
            case .done(_, .locked(let lock)):
                after(1...20) { [self] in read(account, number, past: lock) }
                return
            case .done(_, .value(let value, let version)):
                let bookings = value.withUnsafeBytes { Bank.bookings(in: $0) }
                known[account] = (bookings.count, version)
                bank.note(version, of: account, count: bookings.count)
                counts.count("reads")
                simulation.report(bank.read(number, [bookings], at: simulation.now))
            case .done: simulation.report(bank.read(number, [[]], at: simulation.now))
            default: learn(from: node)
            }
            beginSoon()
        }
    }

    // MARK: Backups

    private func backUpNowAndThen() {
        after(100...600) { [self] in
            guard !isStopped else { return }
            backUp()
            backUpNowAndThen()
        }
    }

    /// Keys are on their way only for moments.
    override func willMoveKeys() { if random.chance(500) { backUp() } }

    private func backUp() {
        let number = bank.nextNumber
        bank.begin(Bank.audit, at: simulation.now)
        BackupTaker(simulation, cut: random.next()) { [self] files in
            if let files { check(files, number) } else { counts.count("backups given up") }
        }.start()
    }

    private func check(_ files: [String: [UInt8]], _ number: Int) {
        guard let contents = try? BackupTaker.contents(of: files), contents.isOneCut,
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

    private func judge() {
        guard simulation.violations.isEmpty, let stores = machines?.map(\.store) else { return }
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
        simulation.inspectDisks()
    }
}

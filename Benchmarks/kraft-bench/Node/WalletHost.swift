import KraftMultiRaft

/// A load of `kraft-bench decisions`.
struct WalletLoad: Codable, Sendable {
    enum Call: Codable, Sendable { case transfer, closure, report, readAll, write }

    var call: Call
    var walletCount: Int
    var expires: Bool = false
    var tasks: Range<Int>
}

/// Wallets whose deadlines each write renews. They expire only if `Mode` is `Bool`.
private struct Wallets<Mode: Sendable>: RecordStateMachine {
    struct Wallet: Codable, BinaryCodable { var money: Int, until: GroupTime }
    var records = Records<Wallet>()

    static func key(of deposit: Balances.Deposit) -> String { deposit.account }
    static func key(of query: String?) -> String? { query }

    mutating func apply(_ deposit: Balances.Deposit, at context: ApplyContext) -> Int {
        let money: Int = (records[deposit.account]?.money ?? 0) + deposit.amount
        records[deposit.account] = Wallet(money: money, until: context.time + .seconds(3_600))
        return money
    }

    func answer(_ account: String?) -> Int {
        guard let account else { return records.reduce(0) { $0 + $1.value.money } }
        return records[account]?.money ?? 0
    }
}

extension Wallets: ExpiringStateMachine where Mode == Bool {
    static func deadline(of wallet: Wallet) -> GroupTime? { wallet.until }
    mutating func expire(_ account: String, at context: ApplyContext) { records[account] = nil }
}

/// Runs a `WalletLoad` on one node, with public calls only. The money of all wallets is always 0.
struct WalletHost: Sendable {
    let kraft: KraftMultiRaft
    let load: WalletLoad

    /// - Parameter fills: Whether to create this node's third of the wallets first.
    func begin(fills: Bool) async throws -> AsyncClients {
        try await load.expires ? begin(Wallets<Bool>(), fills) : begin(Wallets<Never>(), fills)
    }

    private func begin<Mode>(_ empty: Wallets<Mode>, _ fills: Bool) async throws -> AsyncClients {
        let name: String = "wallets-\(load.walletCount)-\(load.expires)"
        let wallets: Keyspace<Wallets<Mode>> = try await kraft.keyspace(name, .hash(groups: 8)) {
            empty
        }
        for start in stride(
            from: (Int(kraft.node.rawValue) - 1) * 1_000, to: load.walletCount, by: 3_000)
        where fills {
            let deposits: [Balances.Deposit] = (start..<min(start + 1_000, load.walletCount)).map {
                .init(account: "w\($0)", amount: 0)
            }
            for result in await wallets.propose(deposits, timeout: .seconds(30)) {
                _ = try result.get()
            }
        }
        let clients = AsyncClients(executor: nil)
        clients.start(load.tasks, on: name, step: 2) { sequence, tally in
            do { return try await perform(sequence, wallets, &tally) } catch {
                tally.refusedCount += 1
                return 0
            }
        }
        return clients
    }

    private func perform<Mode>(
        _ sequence: UInt64, _ wallets: Keyspace<Wallets<Mode>>, _ tally: inout ClientTally
    ) async throws -> Int {
        func deposit(_ amount: Int) -> Balances.Deposit {
            .init(
                account:
                    "w\(Checksum.mix(sequence + (amount > 0 ? 1 : 0)) % UInt64(load.walletCount))",
                amount: amount)
        }
        switch load.call {
        case .write: _ = try await wallets.propose(deposit(0))
        case .transfer: try await wallets.transaction([deposit(-1), deposit(1)])
        case .closure:
            try await kraft.transaction { transaction in
                let both: [Balances.Deposit] = [deposit(-1), deposit(1)]
                for one in both { _ = try await transaction.read(one.account, in: wallets) }
                for one in both { try transaction.add(one, to: wallets) }
            }
        case .report:
            let next: ContinuousClock.Instant = .now + .seconds(1)
            if try await wallets.report(nil).reduce(0, +) != 0 { tally.staleCount += 1 }
            try await Task.sleep(until: next)
            return 0
        case .readAll:
            let next: ContinuousClock.Instant = .now + .milliseconds(100)
            if try await wallets.readAll(nil).reduce(0, +) != 0 { tally.staleCount += 1 }
            try await Task.sleep(until: next)
            return 0
        }
        return 1
    }
}

import KraftMultiRaft

/// Executes the orders about the README's state machine on one node, with public calls only.
///
/// A `Checksum` stands for all balances: it contains each account's number once for each unit that
/// the account has. Clients compute it from their answers, and nodes from their own replicas.
struct AccountHost: Sendable {
    let kraft: KraftMultiRaft
    let accounts: Accounts

    /// Deposits one unit into each account.
    func fill() async throws -> ClientTally {
        var tally = ClientTally(group: Accounts.name)
        let count: Int = accounts.names.count
        for start in stride(from: 0, to: count, by: AccountLoad.batchSize) {
            let numbers: [Int] = Array(start..<min(count, start + AccountLoad.batchSize))
            guard await deposit(into: numbers, &tally) == numbers.count else {
                throw BenchFailure("the first deposit into an account has failed")
            }
        }
        return tally
    }

    /// Starts tasks. Those that read expect the balances that `fill` has left.
    func begin(_ call: AccountLoad.Call, tasks: Range<Int>) -> AsyncClients {
        let clients = AsyncClients(executor: nil)
        clients.start(tasks, on: Accounts.name) { sequence, tally in
            do throws(KraftError) {
                return try await perform(call, sequence, &tally)
            } catch {
                tally.count(error)
                return 0
            }
        }
        return clients
    }

    /// Reads every balance from this node's replicas.
    func look() async throws -> ReplicaTally {
        var tally = ReplicaTally(
            group: Accounts.name, applied: Checksum(), damagedCount: 0, digest: 0, appliedIndex: 0)
        do throws(KraftError) {
            for (number, name) in accounts.names.enumerated() {
                tally.applied.add(try await accounts.keyspace.read(name, .local) ?? 0, to: number)
            }
            for group in Accounts.groups {
                tally.digest &+= try await kraft.digest(of: group).digest
            }
        } catch {
            guard error.code == .unavailable else { throw error }
            tally.blockingReason = error.message
        }
        return tally
    }

    /// Makes one call, and returns how many deposits, transfers or reads it has completed.
    private func perform(
        _ call: AccountLoad.Call, _ sequence: UInt64, _ tally: inout ClientTally
    ) async throws(KraftError) -> Int {
        let number: Int = account(for: sequence)
        switch call {
        case .deposit:
            _ = try await accounts.keyspace.propose(accounts.deposit(1, into: number))
            tally.acknowledged.add(1, to: number)
        case .batch:
            let size = UInt64(AccountLoad.batchSize)
            let numbers: [Int] = (0..<size).map { account(for: sequence &* size &+ $0) }
            return await deposit(into: numbers, &tally)
        case .transfer, .closure:
            let other: Int = number == 0 ? 1 : number - 1
            if call == .closure {
                _ = try await accounts.readAndTransfer(from: number, to: other)
            } else {
                try await accounts.keyspace.transaction([
                    accounts.deposit(-1, into: number), accounts.deposit(1, into: other),
                ])
            }
            tally.acknowledged.add(-1, to: number)
            tally.acknowledged.add(1, to: other)
        case .read, .localRead:
            let balance: Int? = try await accounts.keyspace.read(
                accounts.names[number], call == .read ? .linearizable : .local)
            tally.readCount += 1
            if balance != 1 { tally.staleCount += 1 }
        }
        return 1
    }

    /// Makes one call, and returns how many of its deposits were acknowledged.
    private func deposit(into numbers: [Int], _ tally: inout ClientTally) async -> Int {
        let results: [Result<Int, KraftError>] = await accounts.keyspace.propose(
            numbers.map { accounts.deposit(1, into: $0) })
        var count: Int = 0
        for (number, result) in zip(numbers, results) {
            if case .failure(let error) = result {
                tally.count(error)
            } else {
                tally.acknowledged.add(1, to: number)
                count += 1
            }
        }
        return count
    }

    private func account(for sequence: UInt64) -> Int {
        Int(Checksum.mix(sequence) % UInt64(accounts.names.count))
    }
}

extension Checksum {
    /// Adds an amount, which may be negative, to an account.
    mutating func add(_ amount: Int, to account: Int) {
        count &+= UInt64(truncatingIfNeeded: amount)
        sum &+= UInt64(truncatingIfNeeded: amount) &* Checksum.mix(UInt64(account))
    }
}

import KraftClient

// Moves money between ten accounts on kraft-nodes that may be killed, and checks every balance.
//   bank 127.0.0.1:8001 127.0.0.1:8002 127.0.0.1:8003
let keys = try KeyValueClient(
    nodes: Array(CommandLine.arguments.dropFirst()), requestTimeout: .seconds(30))
let bank = "bank:\(UInt32.random(in: 1...(.max)))"
let accounts = (0..<10).map { "\(bank):\($0)" }
try await keys.transact(accounts.map { .set($0, to: "100") })

/// Moves money if there is enough. Returns how much was moved.
///
/// - `id`: a key that only this transfer creates, with the result. So it takes effect once, however often it is tried.
func transfer(_ amount: Int, from: String, to: String, id: String) async throws -> Int {
    while true {
        if let result = try await keys.get(id) { return Int(result.text) ?? 0 }
        guard let giver = try await keys.get(from) else { return 0 }
        let sum = Int(giver.text) ?? 0 >= amount ? amount : 0
        do {
            try await keys.transact(
                [.set(id, to: "\(sum)"), .increment(from, by: -sum), .increment(to, by: sum)],
                if: [id: 0, from: giver.version])
        } catch {
            // Somebody else has changed the account, or a node died. Look again.
            guard error.code == .conflict || error.code == .outcomeUnknown else { throw error }
        }
    }
}

let expected = try await withThrowingTaskGroup(of: [Int].self) { clients in
    for client in 0..<8 {
        clients.addTask {
            var changes = accounts.map { _ in 0 }
            for number in 0..<250 {
                let (from, to) = (Int.random(in: 0..<10), Int.random(in: 0..<10))
                let moved = try await transfer(
                    .random(in: 1...50), from: accounts[from], to: accounts[to],
                    id: "\(bank):\(client):\(number)")
                changes[from] -= moved
                changes[to] += moved
            }
            return changes
        }
    }
    var balances = accounts.map { _ in 100 }
    for try await changes in clients { balances = zip(balances, changes).map(+) }
    return balances
}
for (account, balance) in zip(accounts, expected) {
    let found = try await keys.get(account)?.text
    guard found == "\(balance)" else { fatalError("\(account): \(found ?? "")") }
}
print("2,000 transfers, and all balances are right: \(expected), together \(expected.reduce(0, +))")

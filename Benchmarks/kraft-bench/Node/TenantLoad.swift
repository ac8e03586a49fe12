import KraftMultiRaft

/// A node opens a keyspace for each of some tenants, and deposits one unit there or checks the balance.
struct TenantLoad: Codable, Sendable {
    var numbers: Range<Int>
    var groupCount: Int
    var tasks: Int
    /// What each tenant must have. Nil deposits.
    var balance: Int?

    func run(on kraft: KraftMultiRaft) async throws {
        let failures: [(any Error)?] = await Array(numbers).mapAtOnce(limit: tasks) { number in
            do { try await visit("tenant-\(number)", on: kraft) } catch { return error }
            return nil
        }
        for case let failure? in failures { throw failure }
    }

    private func visit(_ name: String, on kraft: KraftMultiRaft) async throws {
        let tenant = try await kraft.keyspace(name, .hash(groups: groupCount)) { Balances() }
        guard let balance else {
            _ = try await tenant.propose(.init(account: name, amount: 1))
            return
        }
        let found: Int = try await tenant.read(name) ?? 0
        guard found == balance else {
            throw BenchFailure("\(name) has \(found) of its \(balance) deposits")
        }
    }
}

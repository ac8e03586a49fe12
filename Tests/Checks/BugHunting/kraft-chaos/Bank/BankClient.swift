import Foundation
import KraftHarness

/// Moves money and looks at whole banks, one transaction after the other, through the nodes' Redis ports. On a
/// thread of its own.
final class BankClient: Sendable {
    /// One of so many transactions looks at a whole bank.
    private static let lookInterval = 8
    /// One of so many transfers depends on an account that nobody else must have changed.
    private static let watchInterval = 4
    private static let amounts = 1...20
    private static let pauseSeconds = 0.01
    private static let timeLimit: Duration = .seconds(60)

    private let number: Int
    private let seed: UInt64
    private let banks: [Bank]
    private let cluster: ChaosCluster
    private let totals: WriteTally

    init(
        number: Int, seed: UInt64, banks: [Bank], cluster: ChaosCluster, totals: WriteTally
    ) {
        (self.number, self.seed, self.banks) = (number, seed, banks)
        (self.cluster, self.totals) = (cluster, totals)
    }

    func run(while isWanted: @escaping @Sendable () -> Bool) async -> BankBook {
        await onThread { self.work(isWanted) }
    }

    /// Looks at each bank once, when nothing else happens any more, and reports what differs from the
    /// book. Returns how many accounts have a key.
    func audit(_ book: inout BankBook) async throws -> Int {
        let last = try await onThread { Result { try self.readAll() } }.get()
        for (account, value) in last.seen.sorted(by: { $0.key < $1.key }) {
            if let problem = book.problem(account, value) { totals.report(problem) }
        }
        book.add(last)
        // An account that was never changed has no key.
        return last.seen.values.count { $0 != 0 }
    }

    // MARK: On the thread

    /// A connection to one node after the other.
    private struct Line {
        var node: Int
        var socket: RedisConnection?
    }

    private func connect(_ line: inout Line) -> RedisConnection? {
        if line.socket == nil {
            line.node = line.node % cluster.count + 1
            line.socket = try? RedisConnection(port: cluster.nodes.port("redis", of: line.node))
        }
        return line.socket
    }

    private func work(_ isWanted: () -> Bool) -> BankBook {
        var (book, line, count) = (BankBook(), Line(node: number), 0)
        var random = SeededGenerator(seed: seed &* 1_000_003 &+ UInt64(number))
        while isWanted() {
            count += 1
            // The first banks are the busiest.
            let limit = Int.random(in: 1...banks.count, using: &random)
            let bank = banks[Int.random(in: 0..<limit, using: &random)]
            let isAnswered =
                if let socket = connect(&line) {
                    count % BankClient.lookInterval == 0
                        ? look(at: bank, socket, &book)
                        : transfer(in: bank, socket, &random, &book)
                } else {
                    false
                }
            guard !isAnswered else { continue }
            line.socket = nil
            Thread.sleep(forTimeInterval: BankClient.pauseSeconds)
        }
        return book
    }

    private func readAll() throws -> BankBook {
        var (book, line) = (BankBook(), Line(node: number))
        let deadline = ContinuousClock.now + BankClient.timeLimit
        for bank in banks {
            while true {
                if let socket = connect(&line), look(at: bank, socket, &book) { break }
                line.socket = nil
                guard ContinuousClock.now < deadline else {
                    throw HarnessError(description: "\(bank.accounts) can't be read")
                }
                Thread.sleep(forTimeInterval: BankClient.pauseSeconds)
            }
        }
        return book
    }

    // MARK: Transactions

    private var now: UInt64 { DispatchTime.now().uptimeNanoseconds }

    /// Returns false if the client should go to another node.
    private func look(at bank: Bank, _ socket: RedisConnection, _ book: inout BankBook) -> Bool {
        let begun = now
        let reply = socket.transact(bank.accounts.map { ["GET", $0] }) ?? .outcomeUnknown
        if let values = reply.values, values.count == bank.accounts.count {
            totals.add(.text("OK"))
            if let problem = book.read(bank, by: number, values, begun...now) {
                totals.report(problem)
            }
            return true
        }
        if case .refused(let reason) = reply {
            totals.add(.refused(reason))
        }
        return false
    }

    /// Returns false if the client should go to another node.
    private func transfer(
        in bank: Bank, _ socket: RedisConnection, _ random: inout SeededGenerator,
        _ book: inout BankBook
    ) -> Bool {
        let accounts = bank.accounts.shuffled(using: &random)
        let transfer = Transfer(
            from: accounts[0], to: accounts[1], other: accounts[2],
            amount: Int.random(in: BankClient.amounts, using: &random))
        var watched: AccountValue?
        if Int.random(in: 0..<BankClient.watchInterval, using: &random) == 0 {
            let replies = socket.ask([["WATCH", transfer.from], ["GET", transfer.from]])
            guard replies.count == 2, case .text = replies[0], let value = replies[1].value else {
                return false
            }
            watched = AccountValue(value)
        }
        let begun = now
        let reply = socket.transact(transfer.commands) ?? .outcomeUnknown
        switch reply {
        case .list:
            guard let values = reply.values, values.count == transfer.commands.count else {
                totals.report("\(transfer) was answered with \(reply)")
                return false
            }
            totals.add(.text("OK"))
            book.acknowledge(transfer, by: number, values, begun...now)
            if let watched, AccountValue(values[1]).version != watched.version + 1 {
                totals.report("\(transfer) took effect although \(transfer.from) had changed")
            }
            return true
        case .missing:
            if watched == nil { totals.report("\(transfer) has no conditions, but they failed") }
            totals.add(.refused("CHANGED"))
            return true
        case .refused(let reason):
            totals.add(.refused(reason))
        case .outcomeUnknown, .number, .text:
            totals.add(.outcomeUnknown)
            book.abandon(transfer)
        }
        return false
    }
}

extension RedisReply {
    /// A key without a value counts as 0.
    fileprivate var value: Int? {
        switch self {
        case .number(let number): number
        case .missing: 0
        case .text, .list, .refused, .outcomeUnknown: nil
        }
    }

    /// Nil if this isn't a list of numbers.
    fileprivate var values: [Int]? {
        guard case .list(let replies) = self else { return nil }
        let values = replies.compactMap(\.value)
        return values.count == replies.count ? values : nil
    }
}

import KraftEngine
import KraftKeyValue
import KraftRouting
import KraftTestKit
import RaftCore

/// A bank whose accounts are lists of bookings, and what its clients were told.
///
/// Each booking is made only once, so an account's value tells the order of all transactions that have changed
/// it. The bookings of one transaction add up to zero, and so do all accounts together at any moment.
struct Bank {
    static let accounts = "abcdefgh".compactMap { KeyValueStore.Key(String($0)) }

    /// A transaction as its client sees it.
    struct Deal: Sendable {
        var conditions: [Condition] = []
        var steps: [Step] = []

        /// The account has so many bookings, and therefore this version.
        struct Condition: Sendable {
            var account: Int
            var count: Int
            var version: LogIndex
        }

        struct Step: Sendable {
            var account: Int
            /// The first half is the deal's number, the second one the amount. Nil: only reads the account.
            var booking: UInt64?
        }

        var changesNothing: Bool { steps.allSatisfy { $0.booking == nil } }
    }

    /// What the client was told.
    private enum End {
        case unknown
        case noEffect
        /// The account of this condition had another version.
        case changed(Int, LogIndex, at: UInt64)
        /// Each account has so many bookings now.
        case booked([Int], at: UInt64)
        /// The bookings of each account.
        case read([[UInt64]], at: UInt64)
    }

    private struct Entry {
        var deal: Deal
        var begun: UInt64
        var end = End.unknown
    }

    private var entries: [Entry] = []
    /// By account and version: how many bookings it had. Only looked up.
    private var versions = Bank.accounts.map { _ in [LogIndex.zero: 0] }

    // MARK: Transactions

    /// The number of the next deal.
    var nextNumber: Int { entries.count }

    /// Records that a client begins a deal.
    mutating func begin(_ deal: Deal, at time: Nanoseconds) {
        entries.append(Entry(deal: deal, begun: time.rawValue))
    }

    /// Money goes from one account to some others.
    static func transfer(
        _ number: Int, between accounts: [Int], _ random: inout SeededRandom
    ) -> Deal {
        var deal = Deal()
        var total: Int32 = 0
        for account in accounts.dropLast() {
            let amount = Int32(random.number(in: 1...100))
            total += amount
            deal.steps.append(.init(account: account, booking: booking(number, amount)))
        }
        if let last = accounts.last {
            deal.steps.append(.init(account: last, booking: booking(number, -total)))
        }
        return deal
    }

    private static func booking(_ number: Int, _ amount: Int32) -> UInt64 {
        UInt64(number) << 32 | UInt64(UInt32(bitPattern: amount))
    }

    /// Reads all accounts.
    static var audit: Deal {
        Deal(steps: accounts.indices.map { .init(account: $0, booking: nil) })
    }

    static func transaction(for deal: Deal) -> Transaction {
        var transaction = Transaction()
        for condition in deal.conditions {
            transaction.require(accounts[condition.account], version: condition.version)
        }
        for step in deal.steps {
            let account = accounts[step.account]
            if let booking = step.booking {
                let bytes = withUnsafeBytes(of: booking.littleEndian) { Array($0) }
                transaction.add(.append(account, value: bytes))
            } else {
                transaction.read(account)
            }
        }
        return transaction
    }

    // MARK: Answers

    /// Records what the client of a transaction was told. Returns what is wrong with it.
    mutating func end(
        _ number: Int, _ outcome: Transaction.Outcome, at time: Nanoseconds
    ) -> Finding? {
        switch outcome {
        case .committed(let replies):
            let deal = entries[number].deal
            guard deal.changesNothing else {
                let counts = zip(deal.steps, replies).map { note($1, on: $0.account) }
                booked(number, counts, at: time)
                return nil
            }
            let values = replies.map { Bank.bookings(inReply: $0) }
            return read(number, values, at: time)
        case .refused(.condition(let place, let actual)):
            entries[number].end = .changed(place, actual, at: time.rawValue)
        case .refused(.step(_, let reply)):
            return (.transactions, "a booking is refused with \(reply)")
        case .failed(let error) where error.code == .outcomeUnknown: break
        case .failed: entries[number].end = .noEffect
        }
        return nil
    }

    /// Records that a deal has taken effect, and how many bookings its accounts had then.
    mutating func booked(_ number: Int, _ counts: [Int], at time: Nanoseconds) {
        entries[number].end = .booked(counts, at: time.rawValue)
    }

    /// Records what a client has read from the accounts of a deal. Returns what is wrong with it.
    mutating func read(_ number: Int, _ values: [[UInt64]], at time: Nanoseconds) -> Finding? {
        entries[number].end = .read(values, at: time.rawValue)
        guard values.count == Bank.accounts.count else { return nil }
        let total = values.joined().reduce(0) { $0 + Int(Int32(truncatingIfNeeded: $1)) }
        return total == 0 ? nil : (.transactions, "the bank's total is \(total) in deal \(number)")
    }

    /// An account had so many bookings at this version.
    mutating func note(_ version: LogIndex, of account: Int, count: Int) {
        versions[account][version] = count
    }

    /// Returns how many bookings an account has, as the reply to one says; 0 for any other reply.
    private mutating func note(_ reply: [UInt8], on account: Int) -> Int {
        guard case .appended(let version, let length)? = KeyValueStore.Reply(bytes: reply) else {
            return 0
        }
        note(version, of: account, count: Int(length) / 8)
        return Int(length) / 8
    }

    static func bookings(inReply reply: [UInt8]) -> [UInt64] {
        reply.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard case .value(let value)? = try? EditReply(from: &reader) else { return [] }
            return bookings(in: value)
        }
    }

    static func bookings(in value: UnsafeRawBufferPointer) -> [UInt64] {
        var reader = ByteReader(value)
        var bookings: [UInt64] = []
        while let booking = try? reader.read(UInt64.self) { bookings.append(booking) }
        return bookings
    }

    // MARK: The end

    /// What is wrong, given the bookings of all accounts in the end.
    ///
    /// They tell which transactions took effect, and which version of each account they made. So the rest is a
    /// search for one order of all that respects real time.
    func findings(_ accounts: [[UInt64]]) -> [Finding] {
        var findings: [Finding] = []
        // By account: how many bookings there were after each one.
        var places: [[UInt64: Int]] = []
        for bookings in accounts {
            var known: [UInt64: Int] = [:]
            for (place, booking) in bookings.enumerated() {
                if known[booking] != nil {
                    findings.append((.transactions, "deal \(booking >> 32) took effect twice"))
                }
                known[booking] = place + 1
            }
            places.append(known)
        }
        var committed: [CommittedTransaction] = []
        for (number, entry) in entries.enumerated() {
            let deal = entry.deal
            let counts = deal.steps.compactMap { step in
                step.booking.flatMap { places[step.account][$0] }
            }
            if !counts.isEmpty, counts.count < deal.steps.count {
                findings.append((.transactions, "deal \(number) took effect in part"))
            }
            var reads = deal.conditions.map { ($0.account, $0.count) }
            // Nobody knows when a transaction ended whose coordinator was lost.
            var end = UInt64.max
            switch entry.end {
            case .unknown: break
            case .noEffect, .changed:
                if !counts.isEmpty {
                    findings.append((.transactions, "deal \(number) failed, and took effect"))
                }
                // It has only seen that an account had changed.
                guard case .changed(let place, let version, let time) = entry.end,
                    let count = versions[deal.conditions[place].account][version]
                else { continue }
                (reads, end) = ([(deal.conditions[place].account, count)], time)
            case .booked(let told, let time):
                if told != counts {
                    findings.append(
                        (.acknowledgement, "deal \(number) was booked at \(told), now \(counts)"))
                }
                end = time
            case .read(let values, let time):
                for (step, bookings) in zip(deal.steps, values) {
                    if !accounts[step.account].starts(with: bookings) {
                        findings.append((.transactions, "deal \(number) read what was lost"))
                    }
                    reads.append((step.account, bookings.count))
                }
                end = time
            }
            guard end < .max || !counts.isEmpty else { continue }
            committed.append(
                CommittedTransaction(
                    "deal \(number)", entry.begun, end,
                    reads: reads.map { Bank.version($0, $1) },
                    writes: zip(deal.steps, counts).map { Bank.version($0.account, $1) }))
        }
        let report = SerializabilityReport(committed)
        if findings.isEmpty, report.verdict != .strictlySerializable {
            findings.append((.transactions, "\(report)"))
        }
        return findings
    }

    private static func version(_ account: Int, _ count: Int) -> CommittedTransaction.Version {
        .init("account \(account)", UInt64(count))
    }
}

import Kraft

extension Format3 {
    struct Tally: StateMachine, Sendable {
        private var sum: Int64 = 0

        mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 {
            sum &+= command
            return sum
        }
        enum Query: Sendable { case sum }
        func answer(_ query: Query) -> Int64 { sum }
        func digest() -> UInt64 { UInt64(bitPattern: sum) }
        func snapshot() -> EncodedSnapshot<Int64> { EncodedSnapshot(sum) }
        mutating func restore(from pieces: inout SnapshotPieces) throws {
            sum = try pieces.decode()
        }
    }

    /// A command whose decoder refuses long texts.
    struct Word: BinaryCodable, ExpressibleByStringLiteral {
        static let tooLong = Word(String(repeating: "x", count: 100))

        var text: String

        init(_ text: String) { self.text = text }
        init(stringLiteral text: String) { self.text = text }
        func encode(into writer: inout ByteWriter) { writer.writeString(text) }
        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            text = try reader.readString(limit: 32)
        }
    }

    /// Is encoded as a whole, and so needs no code for snapshots.
    struct Sentence: StateMachine, BinaryCodable {
        private var text = ""

        init() {}
        mutating func apply(_ word: Word, at context: ApplyContext) -> String {
            text += word.text
            return text
        }
        func answer(_ query: Void) -> String { text }
        func encode(into writer: inout ByteWriter) { text.encode(into: &writer) }
        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            text = try String(from: &reader)
        }
    }

    /// Replies with each command's index, and writes its snapshot piece by piece.
    struct Journal: StateMachine, Sendable {
        typealias Line = (index: LogIndex, text: String)

        struct Lines: StateSnapshot {
            var rest: ArraySlice<Line>

            mutating func writePiece(into writer: inout ByteWriter) -> Bool {
                guard let line = rest.popFirst() else { return false }
                writer.write(line.index.rawValue)
                writer.writeString(line.text)
                return true
            }
        }

        private var lines: [Line] = []

        mutating func apply(_ word: Word, at context: ApplyContext) -> UInt64 {
            lines.append((context.index, word.text))
            return context.index.rawValue
        }

        func answer(_ query: Void) -> [String] { lines.map { "\($0.index.rawValue) \($0.text)" } }
        func digest() -> UInt64 {
            var hash = StableHash()
            for line in lines { hash.combine(line.index.rawValue) }
            return hash.value
        }
        func snapshot() -> Lines { Lines(rest: lines[...]) }

        mutating func restore(from pieces: inout SnapshotPieces) throws {
            lines = []
            while let piece = try pieces.next() {
                var reader = ByteReader(piece)
                lines.append((LogIndex(try reader.read()), try reader.readString(limit: 32)))
            }
        }
    }

    /// Holds a lock until a time on the group's clock.
    struct Lock: StateMachine, Codable, BinaryCodable {
        static let typeName = "lock"

        private var until: UInt64?

        mutating func apply(_ milliseconds: Int, at context: ApplyContext) -> Bool {
            guard until == nil else { return false }
            until = (context.time + .milliseconds(milliseconds)).milliseconds
            return true
        }
        var nextDeadline: GroupTime? { until.map { GroupTime(milliseconds: $0) } }
        mutating func advance(at context: ApplyContext) { until = nil }
        func answer(_ query: Void) -> Bool { until != nil }
    }

    struct Deposit: Codable, BinaryCodable { var account: String, amount: Int }

    struct Accounts: KeyedStateMachine, Codable, BinaryCodable {
        enum Query: Codable, BinaryCodable {
            case balance(String)
            case total
        }
        var balances: [String: Int] = [:]

        static func key(of deposit: Deposit) -> [UInt8] { Array(deposit.account.utf8) }
        static func key(of query: Query) -> [UInt8]? {
            if case .balance(let account) = query { Array(account.utf8) } else { nil }
        }

        mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Int {
            balances[deposit.account, default: 0] += deposit.amount
            return balances[deposit.account, default: 0]
        }

        func answer(_ query: Query) -> Int {
            switch query {
            case .balance(let account): balances[account] ?? 0
            case .total: balances.values.reduce(0, +)
            }
        }

        mutating func split(off part: KeyPart) -> Accounts {
            let taken = balances.filter { part.contains(Array($0.key.utf8)) }
            for key in taken.keys { balances[key] = nil }
            return Accounts(balances: taken)
        }

        mutating func absorb(_ part: Accounts) { balances.merge(part.balances) { mine, _ in mine } }
    }
}

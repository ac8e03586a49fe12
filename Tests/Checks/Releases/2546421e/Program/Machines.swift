import Kraft

/// The machine of the README.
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
    mutating func restore(from pieces: inout SnapshotPieces) throws { sum = try pieces.decode() }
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

/// Reads its commands in place, and writes its snapshot piece by piece.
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

    /// Replies 0, so that the replies show whether the other `apply` is used.
    mutating func apply(_ word: Word, at context: ApplyContext) -> UInt64 { 0 }

    /// Replies with the command's index.
    mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        for (context, bytes) in batch {
            var reader = ByteReader(bytes)
            guard let word = try? Word(from: &reader) else { return replies.stop() }
            lines.append((context.index, word.text))
            replies.append(context.index.rawValue)
        }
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
    /// Not what the library calls.
    mutating func apply(_ milliseconds: Int, at index: LogIndex) -> Bool { false }
    var nextDeadline: GroupTime? { until.map { GroupTime(milliseconds: $0) } }
    mutating func advance(at context: ApplyContext) { until = nil }
    func answer(_ query: Void) -> Bool { until != nil }
}

/// Passes everything on to another machine.
struct Wrapper<Inner: StateMachine & Sendable>: StateMachine, Sendable {
    var inner: Inner

    mutating func apply(_ command: Inner.Command, at context: ApplyContext) -> Inner.Reply {
        inner.apply(command, at: context)
    }
    mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        inner.apply(batch, replies: &replies)
    }
    func answer(_ query: Inner.Query) -> Inner.Answer { inner.answer(query) }
    func digest() -> UInt64 { inner.digest() }
    func snapshot() -> Inner.Snapshot { inner.snapshot() }
    mutating func restore(from pieces: inout SnapshotPieces) throws {
        try inner.restore(from: &pieces)
    }
}

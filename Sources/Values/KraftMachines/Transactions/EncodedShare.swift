import KraftRouting

/// The commands of a small share, as views into its log entry. It keeps its memory from share to share.
///
/// `TransactionCommand` describes the bytes.
struct EncodedShare: ~Copyable {
    typealias Command = (key: UnsafeRawBufferPointer, bytes: UnsafeRawBufferPointer)

    /// The keys are sorted by insertion, which is fast only for a few.
    private static var stepLimit: Int { 16 }

    private var commandList = ScratchList<Command>()
    private var keyList = ScratchList<UnsafeRawBufferPointer>()
    /// The key of the `ReadStep` that ends the share of a closure. That step locks nothing.
    private(set) var closureKey: UnsafeRawBufferPointer?

    init() {}

    var commands: UnsafeBufferPointer<Command> { UnsafeBufferPointer(commandList.elements) }
    /// The keys of the commands, ascending, each once.
    var keys: UnsafeBufferPointer<UnsafeRawBufferPointer> { UnsafeBufferPointer(keyList.elements) }

    /// Reads the rest of an entry. Returns false if the share is malformed, is large, or has conditions or reads.
    mutating func read(from reader: inout ByteReader) throws(ByteReader.Malformed) -> Bool {
        commandList.removeAll()
        keyList.removeAll()
        var last: UnsafeRawBufferPointer?
        defer { closureKey = last }
        return try Self.visit(&reader, closureKey: &last) { command in
            commandList.extend(by: 1).initialize(to: command)
            insert(command.key)
            return true
        }
    }

    /// Like `read`, but only passes each command to `isAccepted`, and keeps nothing.
    @inline(__always)
    static func visit(
        _ reader: inout ByteReader, closureKey: inout UnsafeRawBufferPointer?,
        isAccepted: (Command) -> Bool
    ) throws(ByteReader.Malformed) -> Bool {
        guard try reader.read(UInt16.self) == 0 else { return false }
        // The highest bit is `needsReplies`, which only the key-value store uses.
        let count = Int(try reader.read(UInt16.self) & 0x7FFF)
        guard count <= stepLimit else { return false }
        for index in 0..<count {
            let key: UnsafeRawBufferPointer = try reader.readKeyInPlace()
            let bytes: UnsafeRawBufferPointer = try reader.readBlob()
            if TransactionMark.begins(bytes) {
                guard index == count - 1, bytes.count == TransactionMark.byteCount + 1,
                    bytes.last == ReadStep.Lock.absent.rawValue
                else { return false }
                closureKey = key
            } else if !isAccepted((key, bytes)) {
                return false
            }
        }
        return reader.remaining == 0
    }

    private mutating func insert(_ key: UnsafeRawBufferPointer) {
        let (keys, count): (UnsafeBufferPointer<UnsafeRawBufferPointer>, Int) = (keys, keys.count)
        let index: Int = countOfLeading(count) { precedes(keys[$0], key) }
        if index < count, isSame(keys[index], key) { return }
        keyList.extend(by: 1).initialize(to: key)
        for later in (index..<count).reversed() { keyList.elements.swapAt(later, later + 1) }
    }
}

extension KeyedStateMachine {
    /// Whether an entry is a usual step that `step(in:)` would return. Unlike that, this copies no key.
    static func isUsualStep(_ entry: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(entry)
        guard reader.skipTransactionMark() else { return false }
        do {
            let tag = TransactionCommand.Tag(rawValue: try reader.read())
            guard tag == .prepare || tag == .decide || tag == .finish else { return false }
            try reader.skipHead(after: tag)
            if tag == .finish { return reader.remaining == 0 }
            var closureKey: UnsafeRawBufferPointer?
            return try EncodedShare.visit(&reader, closureKey: &closureKey) { named, bytes in
                withCommand(in: bytes) { key(of: $0).withUnsafeBytes { isSame($0, named) } }
            } && (closureKey == nil || tag == .prepare)
        } catch { return false }
    }
}

extension TransactionCommand {
    /// Visits the program's commands in an encoded step, without a copy. A malformed step may have some.
    package static func visitCommands(
        in step: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void
    ) {
        var reader = ByteReader(step)
        do {
            let tag = Tag(rawValue: try reader.read())
            guard tag == .atomic || tag == .prepare || tag == .decide else { return }
            if tag != .atomic { try reader.skipHead(after: tag) }
            // A program's keys have no conditions.
            guard try reader.read(UInt16.self) == 0 else { return }
            for _ in 0..<(try reader.read(UInt16.self) & 0x7FFF) {
                _ = try reader.readKeyInPlace()
                let command: UnsafeRawBufferPointer = try reader.readBlob()
                if !TransactionMark.begins(command) { body(command) }
            }
        } catch {}
    }
}

extension ByteReader {
    /// Skips all that precedes the share of a `prepare` or a `decide`, or the whole of a `finish`.
    @inline(__always)
    fileprivate mutating func skipHead(after tag: TransactionCommand.Tag?) throws(Malformed) {
        _ = try readTransactionID()
        if tag == .finish {
            _ = try readFlag()
        } else {
            _ = (try read(UInt64.self), try readKeyInPlace())
        }
        for _ in 0..<(tag == .prepare ? 0 : try read(UInt16.self)) { _ = try readKeyInPlace() }
    }

    /// Like `readKey`, without a copy.
    @inline(__always)
    mutating func readKeyInPlace() throws(Malformed) -> UnsafeRawBufferPointer {
        let count = Int(try read(UInt16.self))
        guard (1...KeyBytes.sizeLimitBytes).contains(count) else { throw Malformed() }
        return try read(count: count)
    }
}

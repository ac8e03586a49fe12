import KraftMachines
import RaftCore

// The bytes of the two commands in the log, little-endian:
//
//     offset  size
//     0       1     13
//     1       1     0: claim; 1: fill
//     2       8     for a claim, the version that may be replaced; for a fill, the token
//     10      …     for a claim, the key's length (2 bytes) and the key; for a fill, a put (see
//                   `CommandView`); nothing follows

/// The commands that store a computed value unless its key was written meanwhile: see `ClaimTable`.
/// A decoded command borrows the log's memory.
package struct ClaimCommand {
    static let mark: UInt8 = 13

    fileprivate enum Action {
        case claim(replacing: LogIndex)
        case fill(CommandView, token: LogIndex)
    }

    let key: UnsafeRawBufferPointer
    fileprivate let action: Action

    /// Encodes a claim of a key that has no value, or has this version. The reply is `written` with
    /// the token, or `conflict` if the key has another value.
    package static func claim(_ key: KeyBytes, replacing version: LogIndex) -> [UInt8] {
        var writer: ByteWriter = header(kind: 0, version)
        writer.write(UInt16(key.bytes.count))
        writer.write(raw: key.bytes)
        return writer.bytes
    }

    /// Encodes a put that gets `conflict` unless its key still has the claim with this token.
    package static func fill(_ put: KeyValueStore.Command, token: LogIndex) -> [UInt8] {
        var writer: ByteWriter = header(kind: 1, token)
        put.encode(into: &writer)
        return writer.bytes
    }

    private static func header(kind: UInt8, _ number: LogIndex) -> ByteWriter {
        var writer = ByteWriter(capacity: 224)
        writer.write(mark)
        writer.write(kind)
        writer.write(number.rawValue)
        return writer
    }

    /// Nil for bytes that aren't exactly one such command.
    init?(_ bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
        guard bytes.first == ClaimCommand.mark, let kind = try? reader.read(UInt8.self),
            let number = try? reader.read(UInt64.self)
        else { return nil }
        if kind == 0 {
            guard let count = try? reader.read(UInt16.self),
                (1...KeyValueStore.keySizeLimitBytes).contains(Int(count)),
                let key = try? reader.read(count: Int(count)), reader.remaining == 0
            else { return nil }
            self.key = key
            action = .claim(replacing: LogIndex(number))
        } else {
            guard kind == 1, let rest = try? reader.read(count: reader.remaining),
                let put = CommandView(rest), put.operation == .put
            else { return nil }
            key = put.key
            action = .fill(put, token: LogIndex(number))
        }
    }

    /// A full node accepts claims, which have their own bound. Its callers then still share
    /// computations.
    var addsData: Bool { if case .fill = action { true } else { false } }
}

extension KeyValueStore {
    mutating func apply(claim command: ClaimCommand, at context: ApplyContext) -> Reply {
        // The transaction that holds the lock may be a deletion that is already committed.
        guard lock(on: command.key) == nil else { return .locked }
        time = max(time, context.time)
        let actual: LogIndex = version(of: command.key)
        switch command.action {
        case .claim(let replaced) where actual == .zero || actual == replaced:
            return .written(version: claims.claim(command.key, at: context.index))
        case .fill(let put, let token) where claims.token(of: command.key) == token:
            return apply(put, at: context)
        case .claim, .fill: return .conflict(.version(actual: actual))
        }
    }
}

// A claim can also guard a transaction, which Redis scripts use.

extension EditView {
    /// The `number` of a `readExpiry` edit that claims its key.
    static var claimNumber: Int64 { 4 }

    var isClaim: Bool { operation == .readExpiry && number == EditView.claimNumber }
}

extension EditWriter {
    /// Claims a key, even under a `KeyHold`. The reply is the token, or `none` if the key has a value.
    package mutating func add(claiming key: UnsafeRawBufferPointer) {
        add(.readExpiry, key: key, number: EditView.claimNumber)
    }
}

extension Transaction {
    /// Set in a condition's version if that is a claim's token.
    static var claimFlag: UInt64 { 1 << 62 }

    /// Adds the condition that a key still has the claim with this token.
    package mutating func require(_ key: KeyBytes, claim token: LogIndex) {
        require(key, version: LogIndex(token.rawValue | Transaction.claimFlag))
    }
}

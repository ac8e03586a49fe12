import RaftCore

/// Encodes and decodes the two kinds of log entries for client sessions (see `SessionTable`). A
/// *change* opens, touches or closes sessions. A *command* is a client's command with the session
/// and sequence number by which retries are detected. docs/disk-format.md has the layouts.
///
/// Both begin with a *stamp*, the leader's time in milliseconds, by which sessions expire. Nodes
/// forward the payloads with a stamp of 0, and the leader sets it when it appends them to its log.
enum SessionEntry {
    /// The header of a command: stamp, session, sequence, and the epoch of its route (0: none).
    static let commandHeaderSize = 32
    /// This bit of the sequence says that 4 bytes of `SessionTag.fingerprint` follow the header.
    private static let fingerprintFlag: UInt64 = 1 << 63
    /// The header of a change: stamp and type of change.
    static let changeHeaderSize = 9

    /// Only old entries have this type. It leaves the table under `SessionTable.followsOldRules`.
    private static let open: UInt8 = 1
    private static let touch: UInt8 = 2
    private static let close: UInt8 = 3
    /// Opens a session. The group's table follows the present rules from then on.
    private static let upgradingOpen: UInt8 = 4

    struct Command {
        var stamp: UInt64
        var tag: SessionTag
        /// The epoch of the group's key ranges that the sender assumed; 0 if it didn't route by
        /// key.
        var route: UInt64
        var bytes: UnsafeRawBufferPointer
    }

    static func stamp(of payload: UnsafeRawBufferPointer) -> UInt64 {
        UInt64(littleEndian: payload.loadUnaligned(as: UInt64.self))
    }

    /// How many bytes precede the client's command. The payload must be valid.
    @inline(__always)
    static func commandOffset(in payload: UnsafeRawBufferPointer) -> Int {
        let sequence = UInt64(
            littleEndian: payload.loadUnaligned(fromByteOffset: 16, as: UInt64.self))
        return sequence & fingerprintFlag == 0 ? commandHeaderSize : commandHeaderSize + 4
    }

    // MARK: Writing

    static func write(
        _ tag: SessionTag, route: UInt64, _ command: UnsafeRawBufferPointer,
        into writer: inout ByteWriter
    ) {
        var header: (UInt64, UInt64, UInt64, UInt64) = header(tag, route: route)
        if tag.fingerprint != 0 { header.2 |= fingerprintFlag.littleEndian }
        withUnsafeBytes(of: header) { writer.write(raw: $0) }
        if tag.fingerprint != 0 { writer.write(tag.fingerprint) }
        writer.write(raw: command)
    }

    /// The bytes that precede a command that has no fingerprint, with a stamp of 0.
    @inline(__always)
    static func header(_ tag: SessionTag, route: UInt64) -> (UInt64, UInt64, UInt64, UInt64) {
        (0, tag.session.rawValue.littleEndian, tag.sequence.littleEndian, route.littleEndian)
    }

    static func write(_ change: SessionChange, into writer: inout ByteWriter) {
        writer.write(UInt64(0))
        switch change {
        case .open(let id, let ttl):
            writer.write(upgradingOpen)
            writer.write(id.rawValue)
            writer.write(ttl)
        case .touch(let ids):
            writer.write(touch)
            for id in ids { writer.write(id.rawValue) }
        case .close(let id):
            writer.write(close)
            writer.write(id.rawValue)
        }
    }

    // MARK: Reading

    /// Whether the change switches the table to the present rules. The payload must be valid.
    static func isUpgrading(_ payload: UnsafeRawBufferPointer) -> Bool {
        payload[changeHeaderSize - 1] == upgradingOpen
    }

    /// Whether an entry of one of the two kinds may have this payload.
    static func isSound(_ kind: EntryKind, _ payload: UnsafeRawBufferPointer) -> Bool {
        kind == .session ? change(payload) != nil : command(payload) != nil
    }

    /// Nil for anything that `write` could not have written.
    static func command(_ payload: UnsafeRawBufferPointer) -> Command? {
        guard payload.count >= commandHeaderSize else { return nil }
        func load(_ offset: Int) -> UInt64 {
            UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        }
        let command = Command(
            stamp: load(0),
            tag: SessionTag(session: SessionID(load(8)), sequence: load(16)), route: load(24),
            bytes: UnsafeRawBufferPointer(rebasing: payload[commandHeaderSize...]))
        guard command.stamp < ByteReader.numberLimit else { return nil }
        return command.tag.isSound ? command : takingFingerprint(from: command)
    }

    /// Moves the fingerprint from the start of a command's bytes to its tag. Nil if it has none.
    @inline(never)
    private static func takingFingerprint(from flagged: Command) -> Command? {
        guard flagged.tag.sequence & fingerprintFlag != 0, flagged.bytes.count >= 4 else {
            return nil
        }
        var command: Command = flagged
        command.tag.sequence &= ~fingerprintFlag
        command.tag.fingerprint = UInt32(littleEndian: flagged.bytes.loadUnaligned(as: UInt32.self))
        command.bytes = UnsafeRawBufferPointer(rebasing: flagged.bytes[4...])
        return command.tag.isSound && command.tag.fingerprint != 0 ? command : nil
    }

    /// Nil for anything that `write` could not have written.
    static func change(_ payload: UnsafeRawBufferPointer) -> SessionChange? {
        var reader = ByteReader(payload)
        do throws(ByteReader.Malformed) {
            guard try reader.read(UInt64.self) < ByteReader.numberLimit else { return nil }
            let change: SessionChange
            switch try reader.read(UInt8.self) {
            case open, upgradingOpen:
                change = .open(
                    SessionID(try reader.read()), ttlMilliseconds: try reader.read())
            case touch:
                guard reader.remaining <= 8 * SessionChange.touchLimit else { return nil }
                var ids: [SessionID] = []
                while reader.remaining > 0 { ids.append(SessionID(try reader.read())) }
                change = .touch(ids)
            case close: change = .close(SessionID(try reader.read()))
            default: return nil
            }
            return change.isValid && reader.remaining == 0 ? change : nil
        } catch { return nil }
    }
}

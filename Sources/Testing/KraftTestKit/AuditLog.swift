import KraftEngine
import KraftRouting
import RaftCore

/// The simulator's own state machine. It remembers every command in order, so that a lost,
/// duplicated or reordered effect is noticed. Commands may expire.
///
/// `SwarmRun` and `KeyspaceRun` run it in every group. It supports snapshots, splits and merges, so
/// those are checked too.
package struct AuditLog: StateMachine, BinaryCodable {
    package struct Command: BinaryCodable, Hashable {
        /// Never reused.
        package var id: UInt64
        /// Lets commands have any size.
        package var padding: Int
        /// How long the command's effect lasts; nil means forever.
        package var lifetimeMilliseconds: UInt64?
        /// For simulated upgrades: whether an old version of the program fails to decode the
        /// command.
        package var isNew: Bool

        /// The two flags are encoded in the top bits of the padding's length.
        private static let expiresFlag: UInt32 = 1 << 31
        private static let newFlag: UInt32 = 1 << 30

        /// Creates a command that records `id`.
        package init(
            id: UInt64, padding: Int = 0, lifetimeMilliseconds: UInt64? = nil, isNew: Bool = false
        ) {
            self.id = id
            self.padding = padding
            self.lifetimeMilliseconds = lifetimeMilliseconds
            self.isNew = isNew
        }

        package func encode(into writer: inout ByteWriter) {
            writer.write(id)
            let expires = lifetimeMilliseconds == nil ? 0 : Command.expiresFlag
            writer.write(UInt32(padding) | expires | (isNew ? Command.newFlag : 0))
            if let lifetimeMilliseconds { writer.write(lifetimeMilliseconds) }
            // Don't use zeros: a lost page must not look like an intact one.
            writer.write(raw: repeatElement(UInt8(truncatingIfNeeded: id | 1), count: padding))
        }

        package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            id = try reader.read()
            let head = try reader.read(UInt32.self)
            padding = Int(head & ~(Command.expiresFlag | Command.newFlag))
            isNew = head & Command.newFlag != 0
            if head & Command.expiresFlag != 0 { lifetimeMilliseconds = try reader.read() }
            let filler: UInt8 = UInt8(truncatingIfNeeded: id | 1)
            let bytes: UnsafeRawBufferPointer = try reader.read(count: padding)
            // No early exit, so that the compiler vectorizes the loop.
            var difference: UInt8 = 0
            for offset in 0..<bytes.count { difference |= bytes[offset] ^ filler }
            guard difference == 0 else { throw ByteReader.Malformed() }
        }
    }

    package enum Query: Sendable {
        /// Asks for the number of commands in the log, and for their digest.
        case content
        /// Asks whether the command with this id has taken effect.
        case contains(UInt64)
    }

    package enum Answer: Sendable, Hashable {
        /// The number of commands in the log, and their digest.
        case content(count: Int, digest: UInt64)
        /// Whether the log contains the command.
        case contains(Bool)
        /// The command took effect, but has expired.
        case expired
    }

    /// A command that expires.
    private struct Expiring: Hashable {
        var time: GroupTime
        var id: UInt64
    }

    /// The ids of all applied commands, in order. Expired ones stay in the list.
    package private(set) var ids: [UInt64] = []
    private var positions: [UInt64: Int] = [:]
    /// Ascending by time, and then in the order of the commands.
    private var expiring: [Expiring] = []
    private var expired: Set<UInt64> = []
    private var hash = TraceHash()
    /// The index of the last applied command. It moves with the keys in a split or merge.
    private var newest = LogIndex.zero
    /// Whether a command's index was ever not above the previous one. Indexes serve as versions, so
    /// they must rise even when keys move to another group.
    package private(set) var hasFallen = false

    /// How many commands expire in one call of `advance`.
    private static let expiryLimit = 4

    /// Creates an empty log.
    package init() {}

    /// The number of commands that will expire but haven't yet.
    package var expiringCount: Int { expiring.count }

    /// Appends the command's id, and returns how many commands the log then holds.
    package mutating func apply(_ command: Command, at context: ApplyContext) -> UInt64 {
        if context.index <= newest { hasFallen = true }
        newest = context.index
        positions[command.id] = ids.count
        ids.append(command.id)
        hash.mix(command.id)
        hash.mix(UInt64(command.padding))
        hash.mix(context.index.rawValue)
        if let lifetime = command.lifetimeMilliseconds {
            let time = context.time + .milliseconds(Int64(clamping: lifetime))
            let index = expiring.firstIndex { $0.time > time } ?? expiring.count
            expiring.insert(Expiring(time: time, id: command.id), at: index)
            hash.mix(time.milliseconds)
        }
        return UInt64(ids.count)
    }

    package var nextDeadline: GroupTime? { expiring.first?.time }

    package mutating func advance(at context: ApplyContext) {
        let due = expiring.prefix(AuditLog.expiryLimit).prefix { $0.time <= context.time }
        for one in due {
            expired.insert(one.id)
            hash.mix(one.id)
        }
        expiring.removeFirst(due.count)
    }

    package func answer(_ query: Query) -> Answer {
        switch query {
        case .content: .content(count: ids.count, digest: digest())
        case .contains(let id) where expired.contains(id): .expired
        case .contains(let id): .contains(positions[id] != nil)
        }
    }

    package func digest() -> UInt64 { hash.value }

    // MARK: Splits

    /// A command's key: its id, the highest byte first.
    package static func key(of id: UInt64) -> [UInt8] { KeyPart.position(of: id) }

    // MARK: Snapshots

    package func encode(into writer: inout ByteWriter) {
        writer.write(hash.value)
        writer.write(UInt32(ids.count))
        for id in ids { writer.write(id) }
        writer.write(UInt32(expiring.count))
        for one in expiring {
            writer.write(one.time.milliseconds)
            writer.write(one.id)
        }
        writer.write(UInt32(expired.count))
        for id in ids where expired.contains(id) { writer.write(id) }
        writer.write(newest.rawValue)
        writer.write(UInt8(hasFallen ? 1 : 0))
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        hash = TraceHash(value: try reader.read())
        for index in 0..<Int(try reader.read(UInt32.self)) {
            let id = try reader.read(UInt64.self)
            ids.append(id)
            positions[id] = index
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            expiring.append(
                Expiring(time: GroupTime(milliseconds: try reader.read()), id: try reader.read()))
        }
        for _ in 0..<(try reader.read(UInt32.self)) { expired.insert(try reader.read()) }
        newest = LogIndex(try reader.read(UInt64.self))
        hasFallen = try reader.read(UInt8.self) != 0
    }
}

extension AuditLog: SplittableStateMachine {
    package mutating func split(off part: KeyPart) -> AuditLog {
        var other = AuditLog()
        guard !part.isEmpty else { return other }
        other.hash.mix(hash.value)
        hash.mix(UInt64(ids.count))
        let all = ids
        (ids, positions) = ([], [:])
        for id in all {
            if part.contains(AuditLog.key(of: id)) { other.keep(id) } else { keep(id) }
        }
        other.expiring = expiring.filter { other.positions[$0.id] != nil }
        expiring.removeAll { other.positions[$0.id] != nil }
        other.expired = expired.filter { other.positions[$0] != nil }
        expired.subtract(other.expired)
        (other.newest, other.hasFallen) = (newest, hasFallen)
        return other
    }

    package mutating func absorb(_ part: AuditLog) {
        hash.mix(part.hash.value)
        for id in part.ids { keep(id) }
        for one in part.expiring {
            let index = expiring.firstIndex { $0.time > one.time } ?? expiring.count
            expiring.insert(one, at: index)
        }
        expired.formUnion(part.expired)
        newest = max(newest, part.newest)
        hasFallen = hasFallen || part.hasFallen
    }

    private mutating func keep(_ id: UInt64) {
        positions[id] = ids.count
        ids.append(id)
        hash.mix(id)
    }
}

extension AuditLog: PostponableStateMachine {
    package mutating func postpone(by span: Duration) {
        for index in expiring.indices {
            expiring[index].time = expiring[index].time + span
            hash.mix(expiring[index].time.milliseconds)
        }
    }
}

extension AuditLog {
    /// Returns the invariants that a keyspace has broken. Its groups together must own every key
    /// once, and hold each acknowledged command once, like one log that was never split.
    ///
    /// - Parameter parts: For each group, the keys that it claims to own, and its state machine.
    /// - Parameter acknowledged: The ids of the commands that clients saw succeed.
    package static func findings(
        in parts: [(Claim, AuditLog)], acknowledged: [UInt64]
    ) -> [Finding] {
        var findings: [Finding] = []
        var owned = KeyPart(noneOf: .key)
        var held: Set<UInt64> = []
        for (claim, log) in parts {
            let group = claim.group
            if !owned.isDisjoint(with: claim.part) {
                findings.append((.ownership, "\(group) owns keys of another group"))
            }
            owned = owned.union(claim.part)
            if log.hasFallen { findings.append((.durability, "versions fell in \(group)")) }
            for id in log.ids {
                if !claim.part.contains(AuditLog.key(of: id)) {
                    findings.append((.ownership, "\(group) holds \(id) of another group"))
                }
                if !held.insert(id).inserted {
                    findings.append((.sessions, "\(id) took effect twice"))
                }
            }
        }
        if owned != KeyPart(allOf: .key) {
            findings.append((.ownership, "some keys have no owner"))
        }
        for id in acknowledged where !held.contains(id) {
            findings.append((.acknowledgement, "\(id) is lost"))
        }
        return findings
    }
}

import KraftRouting
import RaftCore

/// The part of a group's replicated state that the engine keeps itself: members, client sessions,
/// clock and key ranges. A snapshot stores it before the state machine's data, because compaction
/// drops the entries that it was built from. It reflects all entries up to the snapshot's position.
struct EngineState {
    /// Written only if the group has rules or an unfinished split. Otherwise `plainVersion` is.
    private static let version: UInt8 = 3
    private static let plainVersion: UInt8 = 2

    var name: GroupName
    /// Distinguishes groups that use the same name one after another.
    var incarnation: UInt64
    /// The version of the group's key ranges.
    var epoch: Epoch
    /// The group's clock.
    var time: GroupTime
    /// The configuration at the snapshot's position.
    var configuration: Raft.Configuration
    /// Nil before the group's first session.
    var sessions: SessionTable?
    /// Nil unless the group keeps track of the keys that it owns.
    var keyRange: KeyRangeState?
    var rules = GroupRules()

    /// Must not be called while the machine is working: see `SessionTable.encode`.
    func encode(into writer: inout ByteWriter) {
        let child = keyRange?.isChildSafe == true ? keyRange?.child : nil
        let isPlain = child == nil && rules == GroupRules()
        writer.write(isPlain ? EngineState.plainVersion : EngineState.version)
        writer.writeString(name.string)
        writer.write(incarnation)
        writer.write(epoch.rawValue)
        writer.write(time.milliseconds)
        writer.write(configuration.index.rawValue)
        configuration.membership.encode(into: &writer)
        writer.write(UInt8(sessions == nil ? 0 : 1))
        sessions?.encode(into: &writer)
        if !isPlain {
            rules.encode(into: &writer)
            writer.write(UInt8(child == nil ? 0 : 1))
            if let child { writer.write(child.rawValue) }
        }
        keyRange?.encode(into: &writer)
    }

    /// Throws for anything that `encode` could not have written for a snapshot at `position`.
    init(
        from reader: inout ByteReader, at position: EntryPosition
    ) throws(ByteReader.Malformed) {
        let version = try reader.read(UInt8.self)
        let isEarly = version == EngineState.earlyVersion
        guard (EngineState.earlyVersion...EngineState.version).contains(version),
            let name = GroupName(try reader.readString(limit: GroupName.lengthLimit))
        else { throw ByteReader.Malformed() }
        self.name = name
        incarnation = try reader.readNumber()
        epoch = Epoch(try reader.read(UInt64.self))
        time = isEarly ? .zero : GroupTime(milliseconds: try reader.readNumber())
        let index = LogIndex(try reader.readNumber())
        configuration = .init(index: index, membership: try Membership(from: &reader))
        guard index <= position.index else { throw ByteReader.Malformed() }
        if try reader.readFlag() { sessions = try SessionTable(from: &reader, isEarly: isEarly) }
        if isEarly { time = earlyTime }
        var child: GroupID?
        if version > EngineState.plainVersion {
            rules = try GroupRules(from: &reader)
            if try reader.readFlag() { child = GroupID(try reader.read(UInt64.self)) }
            guard child != nil || rules != GroupRules() else { throw ByteReader.Malformed() }
        }
        // Only groups that keep track of their keys have key ranges, at the end.
        if reader.remaining > 0, !isEarly {
            keyRange = try KeyRangeState(from: &reader)
            guard keyRange?.descriptor.epoch == epoch else { throw ByteReader.Malformed() }
            keyRange?.child = child
            keyRange?.isChildSafe = child != nil
        }
        guard reader.remaining == 0, child == keyRange?.child else { throw ByteReader.Malformed() }
    }

    init(
        name: GroupName, incarnation: UInt64, epoch: Epoch, time: GroupTime = .zero,
        configuration: Raft.Configuration, sessions: SessionTable?, keyRange: KeyRangeState? = nil,
        rules: GroupRules = GroupRules()
    ) {
        self.name = name
        self.incarnation = incarnation
        self.epoch = epoch
        self.time = time
        self.configuration = configuration
        self.sessions = sessions
        self.keyRange = keyRange
        self.rules = rules
    }

    static func decode(
        _ bytes: UnsafeRawBufferPointer, at position: EntryPosition
    ) throws(ByteReader.Malformed) -> EngineState {
        var reader = ByteReader(bytes)
        return try EngineState(from: &reader, at: position)
    }

    /// Why bytes that `decode` refuses can't be used, although their checksums are right.
    static func rejection(to bytes: [UInt8]) -> SnapshotDecoder.Damage {
        guard let found = bytes.first, found > version else {
            return SnapshotDecoder.Damage(offset: 0, reason: "the engine state is malformed")
        }
        return .newer("its engine state", version: UInt32(found), known: UInt32(version))
    }
}

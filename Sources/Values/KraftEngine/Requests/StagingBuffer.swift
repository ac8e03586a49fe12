import RaftCore

/// Collects the proposals that arrive for all groups that this node leads, until the end of the
/// turn (one round of the engine's events).
///
/// All commands share one buffer, so a proposal needs no allocation. The proposals of each group
/// form a linked list, whose ends are in the group's `WaitingProposals`. `Engine.takeStaged` walks
/// the list and uses `writeFirst` and `write` to encode it as a *run*: consecutive entries in one
/// log record.
struct StagingBuffer {
    struct Proposal {
        /// The index in `proposals` of the same group's next proposal; -1 for the last.
        var next: Int32 = -1
        /// `command`, `keyRange`, `session` or `sessionCommand`.
        var kind: EntryKind
        var offset: Int
        var count: Int
        /// The epoch of the group's key ranges that the sender assumed; 0 if it didn't route by
        /// key.
        var route: UInt64
        var origin: Origin
        var deadline: Instant

        /// The size of the proposal as an entry.
        var entrySize: Int {
            LogFormat.entryHeaderSize + count + (route == 0 ? 0 : 8)
        }
    }

    private(set) var proposals: [Proposal] = []
    private var bytes = Block(capacity: 64 << 10)
    var byteCount: Int { bytes.count }

    /// Copies a command into the buffer. Returns its index in `proposals`.
    mutating func add(
        _ kind: EntryKind, _ command: UnsafeRawBufferPointer, route: UInt64, origin: Origin,
        deadline: Instant
    ) -> Int32 {
        let needed = bytes.count + command.count
        if needed > bytes.capacity {
            let larger = Block(capacity: max(needed, bytes.capacity * 2))
            larger.base.copyMemory(from: bytes.base, byteCount: bytes.count)
            larger.count = bytes.count
            bytes = larger
        }
        let offset = bytes.count
        if let source = command.baseAddress {
            (bytes.base + offset).copyMemory(from: source, byteCount: command.count)
        }
        bytes.count = needed
        proposals.append(
            Proposal(
                kind: kind, offset: offset, count: command.count, route: route, origin: origin,
                deadline: deadline))
        return Int32(proposals.count - 1)
    }

    mutating func link(_ index: Int32, to next: Int32) { proposals[Int(index)].next = next }

    func command(of proposal: Proposal) -> UnsafeRawBufferPointer {
        bytes.bytes(proposal.offset..<(proposal.offset + proposal.count))
    }

    /// Writes the first proposal of a run as an entry, which has a timestamp unless its kind is
    /// `keyRange`. It takes `stampSize` more than `entrySize`. Returns where the next entry goes.
    func writeFirst(
        _ proposal: Proposal, stamp: GroupTime, to target: UnsafeMutableRawPointer
    ) -> UnsafeMutableRawPointer {
        guard stampSize(of: proposal) > 0 else { return write(proposal, stamp: stamp, to: target) }
        // Written after its usual position, so that the stamp fits between the header and the rest.
        let end = write(proposal, stamp: stamp, to: target + EntryStamp.size)
        let kind: EntryKind = proposal.route == 0 ? .stampedCommand : .stampedRoutedCommand
        let payload = proposal.entrySize - LogFormat.entryHeaderSize + EntryStamp.size
        target.storeBytes(of: UInt32(payload).littleEndian, as: UInt32.self)
        target.storeBytes(of: kind.rawValue, toByteOffset: 4, as: UInt8.self)
        EntryStamp.write(stamp, to: target + LogFormat.entryHeaderSize)
        return end
    }

    /// The extra bytes for the timestamp of a run's first entry. Only a plain command needs them:
    /// session entries contain a timestamp anyway, and `keyRange` entries get none in front.
    func stampSize(of first: Proposal) -> Int { first.kind == .command ? EntryStamp.size : 0 }

    /// Writes a proposal as an entry and returns where the next one goes. `stamp` is used only for
    /// session entries and some `keyRange` entries.
    @inline(__always)
    func write(
        _ proposal: Proposal, stamp: GroupTime, to target: UnsafeMutableRawPointer
    ) -> UnsafeMutableRawPointer {
        let payload = proposal.count + (proposal.route == 0 ? 0 : 8)
        target.storeBytes(of: UInt32(payload).littleEndian, as: UInt32.self)
        let kind = proposal.route == 0 ? proposal.kind : .routedCommand
        target.storeBytes(of: kind.rawValue, toByteOffset: 4, as: UInt8.self)
        var cursor = target + LogFormat.entryHeaderSize
        if proposal.route != 0 {
            cursor.storeBytes(of: proposal.route.littleEndian, as: UInt64.self)
            cursor += 8
        }
        cursor.copyMemory(from: bytes.base + proposal.offset, byteCount: proposal.count)
        if kind.isOfSession { EntryStamp.write(stamp, to: cursor) }
        if kind == .keyRange { RangeOrder.stamp(cursor, count: proposal.count, stamp) }
        return cursor + proposal.count
    }

    /// Empties the buffer for the next turn. Frees memory beyond the usual size.
    mutating func removeAll() {
        guard !proposals.isEmpty else { return }
        proposals.removeAll(keepingCapacity: true)
        if bytes.capacity > 4 << 20 { bytes = Block(capacity: 64 << 10) }
        bytes.count = 0
    }
}

import KraftRouting
import RaftCore

/// Restores a backup through the logs of groups, so that it works with any members. See
/// docs/decisions/0040-backups.md.
///
/// Each step is a log entry with a `RestoreOrder`: a group is closed and emptied, loaded, and
/// opened again. The data comes in slices, which are sets of keys that the state machine unpacks at
/// once. Each slice is sent in pieces of one entry each. `RestorePlan` says which order is next.
/// This extension proposes and applies the orders.
extension Engine {
    /// Proposes an order.
    ///
    /// Refused with `staleRoute` if the group has changed since the order was made, `conflict`
    /// while it transfers keys to or from another group, `tooLarge` if the slice exceeds the limit,
    /// and `badChange` if the pieces don't form a valid slice.
    package mutating func order(
        _ order: RestoreOrder, _ slot: GroupSlot, token: RequestToken, deadline: Instant
    ) {
        if case .load(let piece) = order,
            let staged = groups[slot].keyRange?.restoration?.staged,
            staged.reduce(piece.bytes.count, { $0 + $1.count }) > Parcel.sizeLimitBytes
        {
            return refuse(.local(token), .tooLarge)
        }
        self.order(RangeOrder.restore(order), slot, .local(token), deadline: deadline)
    }

    /// False if `piece` ends a slice but isn't the next piece that the group expects. The leader
    /// can't test such a slice with `content(completedBy:_:)`.
    package func awaits(_ piece: RestorePiece, _ slot: GroupSlot) -> Bool {
        piece.ends == .nothing
            || groups[slot].keyRange?.restoration?.phase
                == .loading(attempt: piece.attempt, pieceCount: piece.number)
    }

    /// What the state machine would unpack if this piece were applied now; nil if nothing. The
    /// leader test-unpacks it before proposing, because replicas halt at data that they can't
    /// unpack.
    package func content(completedBy piece: RestorePiece, _ slot: GroupSlot) -> [UInt8]? {
        guard piece.ends != .nothing, let restoration = groups[slot].keyRange?.restoration,
            restoration.phase == .loading(attempt: piece.attempt, pieceCount: piece.number)
        else { return nil }
        return RestoreSlice(restoration.staged + [piece.bytes])?.content
    }

    // MARK: Applying

    /// Applies a committed order. Returns what the state machine has to do, if anything.
    mutating func applyRestore(
        _ order: RestoreOrder, _ slot: GroupSlot, _ index: LogIndex
    ) throws(Descriptor.Rejection) -> PartExchange? {
        switch order {
        case .close(let backup, let attempt, let owned, let previous):
            // Any entry in between could be an acknowledged write, which closing would lose.
            guard index == previous.next else { throw .stale }
            try close(slot, owning: owned, backup: backup, attempt: attempt)
            return .remove(KeyPart(allOf: .key))
        case .load(let piece): return try load(piece, slot, index)
        case .open(let backup, let digest):
            guard let restoration = groups[slot].keyRange?.restoration, restoration.backup == backup
            else { throw .stale }
            guard restoration.isClosed else { return nil }
            guard restoration.phase == .whole else { throw .stale }
            groups[slot].openRestoration(digest: digest)
        case .cancel:
            guard groups[slot].keyRange?.restoration?.isBlank == true else { throw .stale }
            groups[slot].cancelRestoration()
        }
        return nil
    }

    private mutating func close(
        _ slot: GroupSlot, owning owned: KeyPart, backup: UInt64, attempt: UInt64
    ) throws(Descriptor.Rejection) {
        var keyRange =
            groups[slot].keyRange
            ?? KeyRangeState(descriptor: Descriptor(owned: owned, epoch: groups[slot].epoch))
        guard keyRange.descriptor.outgoing == nil, keyRange.descriptor.incoming == nil else {
            throw .busy
        }
        // A group that was fully loaded has the sessions of that backup. They go with its data.
        if keyRange.restoration?.phase == .whole { groups[slot].dropSessions() }
        keyRange.restoration = Restoration(
            backup: backup, phase: .loading(attempt: attempt, pieceCount: 0))
        groups[slot].reshaped(keyRange)
        withdrawReads(slot)
    }

    private mutating func load(
        _ piece: RestorePiece, _ slot: GroupSlot, _ index: LogIndex
    ) throws(Descriptor.Rejection) -> PartExchange? {
        guard var keyRange = groups[slot].keyRange, var restoration = keyRange.restoration,
            case .loading(piece.attempt, let count) = restoration.phase, piece.number <= count
        else { throw .stale }
        // A repeated piece changes nothing.
        guard piece.number == count else { return nil }
        restoration.staged.append(piece.bytes)
        guard restoration.staged.reduce(0, { $0 + $1.count }) <= Parcel.sizeLimitBytes else {
            throw .notOwned
        }
        restoration.phase =
            piece.ends == .group ? .whole : .loading(attempt: piece.attempt, pieceCount: count + 1)
        var exchange: PartExchange?
        if piece.ends != .nothing {
            guard let slice = RestoreSlice(restoration.staged) else { throw .notOwned }
            restoration.staged = []
            keyRange.descriptor.raiseVersions(above: slice.version, at: index)
            groups[slot].clockAdvanced(to: slice.time)
            if let table = slice.sessions { restoreSessions(table, slot) }
            exchange = .unpack(slice.content)
        }
        keyRange.restoration = restoration
        groups[slot].reshaped(keyRange)
        return exchange
    }

    private mutating func restoreSessions(_ table: SessionTable, _ slot: GroupSlot) {
        let own = sessions(of: slot)
        if own.table.isEmpty {
            own.table = table
        } else {
            own.table.unite(with: table, at: groups[slot].time)
        }
        // Renew the sessions: no client could keep them alive while the backup was stored.
        own.table.leaderChanged()
    }
}

extension Group {
    /// The group serves nothing, because a backup is being restored.
    @inline(__always)
    var isClosed: Bool { cold.state?.pointee.keyRange?.restoration?.isClosed ?? false }
}

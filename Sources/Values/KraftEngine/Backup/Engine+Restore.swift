import KraftRouting
import RaftCore

/// Restores a backup through the logs of groups, whatever their members are. `RestorePlan` says
/// which order is next. See docs/decisions/0040-backups.md.
extension Engine {
    /// Proposes an order. The cluster must use `FormatVersion.restores`.
    ///
    /// Refused with `staleRoute` if the group has gone on since the order was made; `conflict` while
    /// it hands keys over; `badChange` for pieces that aren't a slice.
    package mutating func order(
        _ order: RestoreOrder, _ slot: GroupSlot, token: RequestToken, deadline: Instant
    ) {
        guard format >= .restores else { return refuse(.local(token), .badChange) }
        if case .load(let piece) = order,
            let staged = groups[slot].keyRange?.restoration?.staged,
            staged.reduce(piece.bytes.count, { $0 + $1.count }) > format.partLimitBytes
        {
            return refuse(.local(token), .tooLarge)
        }
        self.order(RangeOrder.restore(order), slot, .local(token), deadline: deadline)
    }

    /// Whether a piece that ends a slice is the next one. Otherwise its slice can't be tried.
    package func awaits(_ piece: RestorePiece, _ slot: GroupSlot) -> Bool {
        piece.ends == .nothing
            || groups[slot].keyRange?.restoration?.phase
                == .loading(attempt: piece.attempt, pieceCount: piece.number)
    }

    /// What the state machine would unpack if this piece were applied now; nil if nothing. The
    /// leader tries it first, because replicas halt at what they can't unpack.
    package func content(completedBy piece: RestorePiece, _ slot: GroupSlot) -> [UInt8]? {
        guard piece.ends != .nothing, let restoration = groups[slot].keyRange?.restoration,
            restoration.phase == .loading(attempt: piece.attempt, pieceCount: piece.number)
        else { return nil }
        return RestoreSlice(restoration.staged + [piece.bytes])?.content
    }

    // MARK: Applying

    /// Returns what the state machine has to do, if anything.
    mutating func applyRestore(
        _ order: RestoreOrder, _ slot: GroupSlot, _ index: LogIndex
    ) throws(Descriptor.Rejection) -> PartExchange? {
        switch order {
        case .close(let backup, let attempt, let owned, let previous):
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
        // These sessions came with a backup.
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
        // Nobody could use them while the backup was stored.
        own.table.leaderChanged()
    }
}

extension Group {
    /// The group serves nothing, because a backup is being restored.
    @inline(__always)
    var isClosed: Bool { cold.state?.pointee.keyRange?.restoration?.isClosed ?? false }
}

extension FormatVersion {
    /// The first format with backups that are one cut, and with `RestoreOrder`.
    package static var restores: FormatVersion { FormatVersion(4) }
}

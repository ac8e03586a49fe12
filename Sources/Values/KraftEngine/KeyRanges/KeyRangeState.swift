import KraftRouting
import RaftCore

/// The state of a group that tracks which keys it owns: its key ranges (`descriptor`), and the data
/// of any split, restore, or transfer of keys to or from another group that is in progress. Log
/// entries change it (see `RangeOrder`), and snapshots contain it. All fields but `isChildSafe` and
/// `joined` are replicated.
struct KeyRangeState {
    var descriptor: Descriptor
    /// The group that was split off last; nil once a majority of its members has its first state.
    ///
    /// Until then, replicas keep the snapshot from before the split and the log since. A replica
    /// that loses the new group's first state can then repeat the split.
    var child: GroupID?
    /// This replica knows that a majority has the child's first state, although no `safe` entry has
    /// said so yet. The replica may then take snapshots again. It can't wait for the entry, because
    /// committing the entry may need a follower that first needs a snapshot.
    var isChildSafe = false
    /// The data of the keys in `descriptor.outgoing`, packed by `Parcel`. Empty if no keys are
    /// leaving.
    var parcel: [UInt8] = []
    /// The pieces received so far for `descriptor.incoming`. Their number equals its `pieceCount`,
    /// or 0 if no keys are arriving.
    var staged: [[UInt8]] = [] { didSet { joined = nil } }
    /// Caches `stagedParcel`, which copies megabytes.
    private var joined: Parcel?
    /// Nil unless a backup is or was restored into the group.
    var restoration: Restoration?

    init(descriptor: Descriptor, child: GroupID? = nil) {
        self.descriptor = descriptor
        self.child = child
    }
}

/// The encoding in snapshots. It leaves out `child`, which `EngineState` stores.
extension KeyRangeState: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        descriptor.encode(into: &writer)
        if descriptor.outgoing != nil { Parcel.encode(parcel, into: &writer) }
        for piece in staged { writer.writeBlob(piece) }
        restoration?.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        descriptor = try Descriptor(from: &reader)
        if descriptor.outgoing != nil {
            parcel = try Parcel.decode(from: &reader)
            guard Parcel(parcel) != nil else { throw ByteReader.Malformed() }
        }
        for _ in 0..<(descriptor.incoming?.pieceCount ?? 0) {
            staged.append(Array(try reader.readBlob()))
        }
        if reader.remaining > 0 { restoration = try Restoration(from: &reader) }
    }
}

/// Decides whether a group serves a request, from the epoch at which a router chose the group.
///
/// A router that knew the group's current epoch also knew its current key ranges. A group that
/// tracks its keys refuses requests without an epoch, because it can't tell which keys they touch.
struct ServedRoutes {
    var epoch: UInt64
    /// Whether requests must name an epoch.
    var mustBeGiven: Bool
    /// No request is served while a backup is being restored.
    var isClosed = false

    /// - `route`: 0 if no router chose the group.
    @inline(__always)
    func contains(_ route: UInt64) -> Bool {
        !isClosed && (route == epoch || route == 0 && !mustBeGiven)
    }
}

extension KeyRangeState {
    mutating func joinPieces() { joined = stagedParcel }

    /// The part whose pieces are staged; nil if they aren't one.
    var stagedParcel: Parcel? {
        if let joined { return joined }
        // `joined()` would copy byte by byte.
        var bytes: [UInt8] = []
        bytes.reserveCapacity(staged.reduce(0) { $0 + $1.count })
        for piece in staged { bytes += piece }
        return Parcel(bytes)
    }
}

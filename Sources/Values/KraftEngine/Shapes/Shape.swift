import KraftRouting
import RaftCore

/// The replicated state of a group that keeps track of the keys that it owns.
struct Shape {
    var descriptor: Descriptor
    /// The group that was split off last; nil once a majority of its members has its first state.
    ///
    /// Until then, replicas keep the snapshot from before the split and the log since. A replica that
    /// loses the new group's first state can then repeat the split.
    var child: GroupID?
    /// This replica knows that a majority has the child's first state, although no entry has said so yet. That
    /// entry may need a replica that first needs a snapshot.
    var isChildSafe = false
    /// The state of the part in `descriptor.outgoing`, as `Parcel` packs it; empty if there is none.
    var parcel: [UInt8] = []
    /// The pieces that have arrived of the part in `descriptor.incoming`.
    var staged: [[UInt8]] = []
    /// Nil unless a backup is or was restored into the group.
    var restoration: Restoration?

    init(descriptor: Descriptor, child: GroupID? = nil) {
        self.descriptor = descriptor
        self.child = child
    }
}

/// For snapshots. `EngineState` stores `child`.
extension Shape: BinaryCodable {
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

/// The epochs by which requests may have chosen a group.
///
/// A router at the group's own epoch knew the same borders. A group that keeps track of its keys refuses
/// requests without an epoch, because it can't tell which keys they are about.
struct ServedRoutes {
    var epoch: UInt64
    var mustBeGiven: Bool
    /// None is served while a backup is being restored.
    var isClosed = false

    /// - `route`: 0 if no router chose the group.
    @inline(__always)
    func contains(_ route: UInt64) -> Bool {
        !isClosed && (route == epoch || route == 0 && !mustBeGiven)
    }
}

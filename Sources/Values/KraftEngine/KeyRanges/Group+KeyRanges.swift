import KraftMachines
import KraftRouting
import RaftCore

/// The steps of splits, key transfers and restores that change a group's `KeyRangeState` or rules
/// but not its epoch (the version of its key ranges). The engine calls most of them while it
/// applies a `RangeOrder`. Steps that may change the epoch go through `reshaped`.
extension Group {
    /// The keys that the group's log has said that it owns; nil if it hasn't.
    var knownKeys: KeyPart? { keyRange?.descriptor.owned ?? rules.confinement }

    /// Stores the data of the keys that this group is giving away as a `Parcel`, together with the
    /// group's sessions and its time.
    mutating func packParcel(_ content: UnsafeRawBufferPointer) {
        let parcel = Parcel.pack(content, sessions?.table, time)
        keyRange?.parcel = parcel
    }

    /// Stores `keyRange`, which holds one more piece of the data that another group is sending.
    mutating func piecesStaged(in keyRange: KeyRangeState) { self.keyRange = keyRange }

    /// A majority has the first state of the group that was split off, though no entry says so yet.
    mutating func markChildSafe() { keyRange?.isChildSafe = true }

    /// The log says that the group that was split off is safe, so the split is over.
    mutating func forgetChild() { keyRange?.child = nil }

    /// A backup is fully loaded, and the group opens for requests.
    mutating func openRestoration(digest: UInt64) {
        keyRange?.restoration?.phase = .open(digest: digest)
    }

    /// The restore from a backup is cancelled before it has loaded anything.
    mutating func cancelRestoration() { keyRange?.restoration = nil }
}

extension Group {
    /// Forgets the child of the last split, if that is this one.
    mutating func endSplit(of child: GroupID) {
        if keyRange?.child == child { forgetChild() }
    }
}

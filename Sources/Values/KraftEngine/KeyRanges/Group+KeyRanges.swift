import KraftRouting
import RaftCore

/// Changes to a group's replicated state that leave its epoch as it is. See also `reshaped`.
extension Group {
    /// Stores the outgoing keys' data, together with the group's sessions and its time.
    mutating func packParcel(_ content: UnsafeRawBufferPointer) {
        let parcel = Parcel.pack(content, sessions?.table, time)
        keyRange?.parcel = parcel
    }

    /// Stores `keyRange`, in which the receiver has staged another piece of an incoming parcel.
    mutating func piecesStaged(in keyRange: KeyRangeState) { self.keyRange = keyRange }

    /// Commands may write only the group's own keys, which are `part` until it has a descriptor.
    mutating func confine(to part: KeyPart) { rules.confinement = part }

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

import KraftRouting
import RaftCore

/// The data that one group gets from a backup, as a sequence of pieces to propose to its log.
///
/// `BackupContents` creates the load. The load cuts its state into slices of keys, so that
/// unpacking one doesn't stall a node for long. It cuts each encoded slice into pieces that fit
/// into an entry.
package struct RestoreLoad<Machine: SplittableStateMachine & Sendable>: Sendable {
    /// Keys that aren't packed yet, and the keys at which they are to be cut into slices.
    private struct Remainder: Sendable {
        var machine: Machine
        var borders: ArraySlice<[UInt8]>
    }

    /// A stack: the last element is packed next.
    private var remainders: [Remainder]
    private let time: GroupTime
    private let version: UInt64
    /// Encoded with the last slice.
    let sessions: SessionTable?
    private var unsent: ArraySlice<UInt8> = []
    private var pieceCount: UInt64 = 0

    init(
        _ machine: Machine, time: GroupTime, version: UInt64, sessions: SessionTable?,
        sliceSizeBytes: Int
    ) {
        // Cut by the keys themselves, because any number of them may have the same hash or partition.
        let borders: [[UInt8]] =
            Machine.traits.audited?.recast(machine).keys(every: sliceSizeBytes)
            ?? machine.borders(in: KeyPart(allOf: .key), every: sliceSizeBytes)
        remainders = [Remainder(machine: machine, borders: borders[...])]
        (self.time, self.version, self.sessions) = (time, version, sessions?.withoutFingerprints)
    }

    /// All keys of the group, until the first piece is taken.
    package var machine: Machine? { pieceCount == 0 ? remainders.first?.machine : nil }

    /// The memory that each replica will need. Valid until the first piece is taken.
    package var memoryBytes: Int { Machine.isOnDisk ? 0 : machine?.stateSize?.memoryBytes ?? 0 }

    /// The next piece for a group; nil after the last. Throws `tooLarge` if the state machine can't
    /// be cut into slices that a group takes.
    package mutating func next(
        for group: BackupMark, _ plan: RestorePlan
    ) throws(KraftError) -> RestorePiece? {
        if unsent.isEmpty {
            guard let slice = nextEncodedSlice() else { return nil }
            try RestorePiece.checkSlice(of: slice.count, for: group.name)
            unsent = slice[...]
        }
        let bytes = Array(unsent.prefix(group.pieceSizeBytes))
        unsent = unsent.dropFirst(bytes.count)
        pieceCount += 1
        return RestorePiece(
            attempt: plan.attempt, number: pieceCount - 1,
            ends: !unsent.isEmpty ? .nothing : remainders.isEmpty ? .group : .slice, bytes: bytes)
    }

    /// Cuts and encodes all slices, which uses the load up. Returns the size of the largest.
    package mutating func measureSlices() -> Int {
        var largest = 0
        while let slice = nextEncodedSlice() { largest = max(largest, slice.count) }
        return largest
    }

    private mutating func nextEncodedSlice() -> [UInt8]? {
        guard let content = nextSlice()?.packed() else { return nil }
        return RestoreSlice(
            time: time, version: version, sessions: remainders.isEmpty ? sessions : nil,
            content: content
        ).bytes
    }

    /// Splits off the next slice. A split scans all keys of a state, so this halves the state
    /// repeatedly instead of cutting each slice off the whole.
    private mutating func nextSlice() -> Machine? {
        guard var remainder = remainders.popLast() else { return nil }
        while !remainder.borders.isEmpty {
            let middle = remainder.borders.startIndex + remainder.borders.count / 2
            if let upper = KeyPart(.key, from: remainder.borders[middle]) {
                let machine = remainder.machine.split(off: upper)
                remainders.append(
                    Remainder(machine: machine, borders: remainder.borders[(middle + 1)...]))
            }
            remainder.borders = remainder.borders[..<middle]
        }
        return remainder.machine
    }
}

extension RestorePiece {
    /// Throws `tooLarge` unless a group takes such a slice of a backup.
    package static func checkSlice(of byteCount: Int, for group: GroupName? = nil)
        throws(KraftError)
    {
        guard byteCount > Parcel.sizeLimitBytes else { return }
        throw KraftError(
            .tooLarge,
            "the backup has \(byteCount) bytes that can't be divided, and a group takes "
                + "\(Parcel.sizeLimitBytes) at once: implement borders(in:every:), or restore into more "
                + "groups", group: group)
    }
}

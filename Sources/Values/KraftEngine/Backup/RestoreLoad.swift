import KraftRouting
import RaftCore

/// What one group gets from a backup. It is cut into slices, so that no entry stops a node for long.
package struct RestoreLoad<Machine: SplittableStateMachine & Sendable>: Sendable {
    private struct Rest: Sendable {
        var machine: Machine
        var borders: ArraySlice<[UInt8]>
    }

    /// What hasn't been packed yet, the next last.
    private var rests: [Rest]
    private let placement: KeyPart.Placement
    private let time: GroupTime
    private let version: UInt64
    /// Encoded with the last slice.
    let sessions: SessionTable?
    private var unsent: ArraySlice<UInt8> = []
    private var pieceCount: UInt64 = 0

    init(
        _ machine: Machine, _ part: KeyPart, time: GroupTime, version: UInt64,
        sessions: SessionTable?, sliceSizeBytes: Int
    ) {
        let borders = machine.borders(in: part, every: sliceSizeBytes)
        rests = [Rest(machine: machine, borders: borders[...])]
        (placement, self.time) = (part.placement, time)
        (self.version, self.sessions) = (version, sessions)
    }

    /// All keys of the group, until the first piece is taken.
    package var machine: Machine? { pieceCount == 0 ? rests.first?.machine : nil }

    /// The next piece for a group; nil after the last. Throws `tooLarge` if the state machine can't
    /// be cut into slices that a group takes.
    package mutating func next(
        for group: BackupMark, _ plan: RestorePlan
    ) throws(KraftError) -> RestorePiece? {
        if unsent.isEmpty {
            guard let content = nextSlice()?.packed() else { return nil }
            unsent =
                RestoreSlice(
                    time: time, version: version, sessions: rests.isEmpty ? sessions : nil,
                    content: content
                ).bytes[...]
            guard unsent.count <= Parcel.sizeLimitBytes else {
                throw KraftError(
                    .tooLarge,
                    "a slice has \(unsent.count) bytes, and may have \(Parcel.sizeLimitBytes): "
                        + "implement borders(in:every:), or restore into more groups",
                    group: group.name)
            }
        }
        let bytes = Array(unsent.prefix(group.pieceSizeBytes))
        unsent = unsent.dropFirst(bytes.count)
        pieceCount += 1
        return RestorePiece(
            attempt: plan.attempt, number: pieceCount - 1,
            ends: !unsent.isEmpty ? .nothing : rests.isEmpty ? .group : .slice, bytes: bytes)
    }

    /// A split looks at all keys, so the state is halved again and again.
    private mutating func nextSlice() -> Machine? {
        guard var rest = rests.popLast() else { return nil }
        while !rest.borders.isEmpty {
            let middle = rest.borders.startIndex + rest.borders.count / 2
            if let upper = KeyPart(placement, from: rest.borders[middle]) {
                let machine = rest.machine.split(off: upper)
                rests.append(Rest(machine: machine, borders: rest.borders[(middle + 1)...]))
            }
            rest.borders = rest.borders[..<middle]
        }
        return rest.machine
    }
}

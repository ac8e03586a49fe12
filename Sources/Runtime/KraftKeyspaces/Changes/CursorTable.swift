/// A group whose journal has given out versions. The id tells it from other groups of that name.
///
/// A compact cursor keeps only the low 16 bits of the id, so sources are compared by name and by those
/// bits. A node that gets such a source looks the whole id up.
package struct ChangeSource: Hashable, Sendable {
    package var name: GroupName
    package var id: GroupID

    package init(_ name: GroupName, _ id: GroupID) { (self.name, self.id) = (name, id) }

    var shortID: UInt16 { UInt16(truncatingIfNeeded: id.rawValue) }
    package var hasShortID: Bool { id.rawValue <= UInt16.max }

    package static func == (a: ChangeSource, b: ChangeSource) -> Bool {
        a.shortID == b.shortID && a.name == b.name
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(shortID) }
}

/// Keys that leave or join a group, as its journal remembers it.
package struct KeyMoveRecord: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// The keys go on in this new group.
        case split(ChangeSource)
        /// The keys are on their way to a group that isn't known yet.
        case left
        /// The keys have arrived. They left their last group at this version.
        case arrived(from: UInt64)
    }

    /// The version of the entry that moves the keys. That entry changes no key.
    package var position: UInt64
    package var part: KeyPart
    package var kind: Kind
    /// The mark at `position`, in a reply that has marks.
    package var mark: HistoryMark?

    package init(at position: UInt64, _ part: KeyPart, _ kind: Kind) {
        (self.position, self.part, self.kind) = (position, part, kind)
    }
}

/// How far a reader has followed some of its keys.
package struct CursorPiece: Hashable, Sendable {
    package enum Location: Hashable, Sendable {
        /// The reader hasn't begun with these keys.
        case unstarted
        /// The keys have left a group at `version`, and their next group is still to be found.
        case inTransit
        case group(ChangeSource)
    }

    package var part: KeyPart
    package var location: Location = .unstarted
    /// The reader has all changes up to this version.
    package var version: UInt64 = 0
    /// Set while the present records are read: the reader has, and follows, only the keys before
    /// this one.
    package var loadedBefore: [UInt8]?
    /// The mark at `version`. Nil until a node has given one out.
    package var mark: HistoryMark?

    var source: ChangeSource? {
        if case .group(let source) = location { source } else { nil }
    }

    /// Whether the piece needs the encodings that have marks and short ids.
    package var usesMarks: Bool { mark != nil || source?.hasShortID == true }

    /// A replica that lags never lowers a cursor.
    package mutating func advance(to version: UInt64, _ mark: HistoryMark?) {
        if version >= self.version { (self.version, self.mark) = (version, mark) }
    }
}

/// What a cursor stands for: a table from keys to the versions up to which a reader has their
/// changes. The pieces have no key in common, and together they are all of the reader's keys.
///
/// A piece stays with the group that has given out its version until the reader reaches the entry
/// that moves its keys. So the reader gets all changes of the old owner before any of the next.
struct CursorTable: Hashable, Sendable {
    private(set) var pieces: [CursorPiece]

    init(_ pieces: [CursorPiece]) { self.pieces = pieces }

    /// Whether some of the present records are still to be read.
    var isLoading: Bool { pieces.contains { $0.loadedBefore != nil } }

    func pieces(of source: ChangeSource) -> [CursorPiece] {
        pieces.filter { $0.location == .group(source) }
    }

    /// The same pieces in the same cyclic order, beginning with one that has some of these keys.
    func rotated(to part: KeyPart) -> CursorTable {
        let first: Int = pieces.firstIndex { !$0.part.isDisjoint(with: part) } ?? 0
        return CursorTable(Array(pieces[first...] + pieces[..<first]))
    }

    /// Records that a group's changes up to `version` were read, and perhaps a page of records for its
    /// first piece that is loading.
    mutating func advance(
        _ source: ChangeSource, to version: UInt64, _ mark: HistoryMark?, page: ChangeReply.Page?
    ) {
        var page: ChangeReply.Page? = page
        var count: Int = 0
        for index in pieces.indices where pieces[index].location == .group(source) {
            pieces[index].advance(to: version, mark)
            if pieces[index].loadedBefore != nil, let page = page.take() {
                pieces[index].loadedBefore = page.next
            }
            count += 1
        }
        if count > 1 { uniteEqualPieces(of: source) }
    }

    /// Lets keys that are unstarted, or that are in transit at `departure`, go on in a group.
    mutating func join(
        _ part: KeyPart, _ source: ChangeSource, at version: UInt64, _ mark: HistoryMark?,
        leftAt departure: UInt64?
    ) {
        change(part) { piece in
            let isMeant: Bool =
                departure.map { piece.location == .inTransit && piece.version == $0 }
                ?? (piece.location == .unstarted)
            if isMeant {
                (piece.location, piece.version, piece.mark) = (.group(source), version, mark)
            }
        }
        uniteEqualPieces(of: source)
    }

    /// Lets keys that are in transit go on in the group in which they have arrived.
    ///
    /// - Parameter owned: The group's keys after the arrival.
    /// - Returns: False, and changes nothing, while the reader hasn't followed all of these into the
    ///   group. If it read the group without them, it could get half of a transaction.
    mutating func follow(_ arrival: KeyMoveRecord, into source: ChangeSource, owned: KeyPart)
        -> Bool
    {
        guard case .arrived(let departure) = arrival.kind else { return true }
        let earlier: KeyPart = owned.subtracting(arrival.part)
        let isBehind: Bool = pieces.contains {
            $0.location != .unstarted && $0.location != .group(source)
                && $0.version < arrival.position
                && !$0.part.isDisjoint(with: earlier)
        }
        guard !isBehind, hasAllChanges(of: arrival.part, upTo: departure) else { return false }
        join(arrival.part, source, at: arrival.position, arrival.mark, leftAt: departure)
        return true
    }

    private func hasAllChanges(of part: KeyPart, upTo version: UInt64) -> Bool {
        !pieces.contains {
            $0.location != .unstarted && $0.version < version && !$0.part.isDisjoint(with: part)
        }
    }

    /// Steps over a move in a group's history. The reader must have the changes before it.
    ///
    /// - Returns: False, and changes nothing, while the reader lacks earlier changes of keys that
    ///   arrive. If it went on without these keys, it could get half of a transaction.
    mutating func pass(_ move: KeyMoveRecord, of source: ChangeSource) -> Bool {
        if case .arrived(let departure) = move.kind {
            guard hasAllChanges(of: move.part, upTo: departure) else { return false }
            join(move.part, source, at: move.position, move.mark, leftAt: departure)
        } else {
            change(move.part) { piece in
                guard piece.location == .group(source), piece.version < move.position else {
                    return
                }
                (piece.location, piece.version, piece.mark) = (.inTransit, move.position, move.mark)
                if case .split(let child) = move.kind { piece.location = .group(child) }
            }
        }
        advance(source, to: move.position, move.mark, page: nil)
        return true
    }

    /// Changes the pieces for the keys in `part`, and divides those that have other keys too.
    private mutating func change(_ part: KeyPart, _ body: (inout CursorPiece) -> Void) {
        pieces = pieces.flatMap { piece -> [CursorPiece] in
            var (inside, outside): (CursorPiece, CursorPiece) = (piece, piece)
            body(&inside)
            guard inside != piece else { return [piece] }
            (inside.part, outside.part) = (
                piece.part.intersection(part), piece.part.subtracting(part)
            )
            return [inside, outside].filter { !$0.part.isEmpty }
        }
    }

    private mutating func uniteEqualPieces(of source: ChangeSource) {
        var united: [CursorPiece] = []
        for piece in pieces(of: source) {
            let equal: Int? = united.firstIndex {
                $0.version == piece.version && $0.loadedBefore == piece.loadedBefore
                    && $0.mark == piece.mark
            }
            guard let equal else {
                united.append(piece)
                continue
            }
            united[equal].part = united[equal].part.union(piece.part)
        }
        pieces = pieces.filter { $0.location != .group(source) } + united
    }
}

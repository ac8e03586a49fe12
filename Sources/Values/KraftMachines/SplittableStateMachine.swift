import KraftRouting

/// A state machine whose groups can be split, merged, and give keys to one another.
///
/// Kraft moves keys with two operations: `split(off:)` takes them out of one state, and `absorb`
/// adds them to another. A part (`KeyPart`) is a set of keys, given as intervals of positions: the
/// keys themselves, or their hashes. Between groups, a part's data travels as a snapshot. The other
/// members help Kraft choose when and where to split, and have defaults.
///
/// A command may depend only on the records of its own key, because other keys may be in another
/// group.
public protocol SplittableStateMachine: StateMachine {
    /// Takes the records of these keys out of the state and returns them as a state of its own.
    ///
    /// Like `apply`, this method must give the same two states on every replica, and it runs on the
    /// same thread as `apply`. The part may be empty. A large `RecordStateMachine` is split as a copy
    /// on another thread instead, so the method must change nothing but the machine.
    mutating func split(off part: KeyPart) -> Self

    /// Adds the records of a state that was split off from this machine or from another group's.
    /// The two have no key in common.
    ///
    /// Like `apply`, this method must give the same state on every replica, and it runs on the same
    /// thread as `split(off:)`.
    mutating func absorb(_ part: Self)

    /// A position that divides the part's data about evenly, for splits that name no key. Nil, the
    /// default, if the state machine can't tell, or everything is at one position.
    func middle(of part: KeyPart) -> [UInt8]?

    /// Ascending positions that divide the part into slices of about `byteCount` bytes. A large
    /// part moves to another group slice by slice, and only the slice in transit is unavailable.
    /// Empty, the default, if the part is smaller than one slice, or the state machine can't tell.
    func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]]

    /// The size of the state, by which placement splits and merges groups. Nil, the default, if the
    /// state machine can't tell. Must be cheap: it is read often, on the same thread as `apply`.
    var stateSize: StateSize? { get }
}

/// How much a state machine holds.
public struct StateSize: Hashable, Sendable {
    /// The number of keys in the state.
    public var keyCount: Int
    /// The total size of all keys and values. It may be an estimate.
    public var byteCount: Int
    /// How much memory the state takes, if the machine knows that.
    package var knownMemoryBytes: Int?

    /// The memory that the state takes. Unless known, it is estimated with the usual overhead of a
    /// hash table and the allocator.
    package var memoryBytes: Int { knownMemoryBytes ?? byteCount + byteCount / 4 + 100 * keyCount }

    /// Describes a state of so many keys and bytes.
    public init(keyCount: Int, byteCount: Int) {
        (self.keyCount, self.byteCount) = (keyCount, byteCount)
    }
}

extension SplittableStateMachine {
    public var stateSize: StateSize? { nil }
    public func middle(of part: KeyPart) -> [UInt8]? { nil }
    public func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] { [] }
}

/// One step in moving a part of the state to or from another group. `StateMachine.exchange`
/// executes it.
package enum PartExchange: Equatable, Sendable {
    /// Take these keys out of the state. The only reply is their encoded state.
    case pack(KeyPart)
    /// Add the keys that another machine has packed. There is no reply.
    ///
    /// - `ownLag`, `partLag`: by how much the times in the state and in the part are shifted first,
    ///   so that both are on the same clock. See `PostponableStateMachine`.
    /// - `ownKeys`, `partKeys`: what each side may write meanwhile; nil for any key.
    case unpack(
        [UInt8], ownLag: Duration = .zero, partLag: Duration = .zero, ownKeys: KeyPart? = nil,
        partKeys: KeyPart? = nil)
    /// Remove these keys. There is no reply.
    case remove(KeyPart)
    /// See `BuiltInStateMachine`. Also for machines that can't be split. There is no reply.
    case skipIdentifiers(upTo: GroupTime)
    /// The group's clock jumps ahead by this much, although no time has passed. There is no reply.
    case postpone(by: Duration, ownKeys: KeyPart?)
}

/// Lets Kraft split and join any machine, without knowing statically whether it is splittable.
extension StateMachine {
    private var splittable: (any SplittableStateMachine)? { Self.traits.splittable?.recast(self) }

    private static var splittableType: any SplittableStateMachine.Type {
        guard let type = traits.splittable else {
            preconditionFailure("\(Self.self) isn't a SplittableStateMachine")
        }
        return type
    }

    /// Calls `stateSize`. Nil unless the machine is splittable.
    package var sizeOfState: StateSize? { splittable?.stateSize }

    /// Calls `middle(of:)`. Nil unless the machine is splittable.
    package func middleOfPart(_ part: KeyPart) -> [UInt8]? { splittable?.middle(of: part) }

    /// Calls `borders(in:every:)`. Empty unless the machine is splittable.
    package func bordersInPart(_ part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        splittable?.borders(in: part, every: byteCount) ?? []
    }

    /// Calls `split(off:)`. Traps unless the machine is splittable.
    package mutating func cut(off part: KeyPart) -> Self {
        func cut<Machine: SplittableStateMachine>(_ type: Machine.Type) -> Self {
            Self.recast(recast(as: type) { $0.split(off: part) })
        }
        return cut(Self.splittableType)
    }

    /// Calls `absorb`. Traps unless the machine is splittable.
    package mutating func join(_ part: Self) {
        func join<Machine: SplittableStateMachine>(_ type: Machine.Type) {
            recast(as: type) { $0.absorb(Machine.recast(part)) }
        }
        join(Self.splittableType)
    }

    /// Executes one step of moving keys to or from another group. It calls `replies.stop()`, which
    /// halts the replica, if only a newer version of the program can read the arriving data or
    /// shift its times.
    ///
    /// Returns an error if the part's disk has failed. The machine must not be used after that.
    @discardableResult
    package mutating func exchange(
        _ exchange: PartExchange, replies: inout ReplyBuffer
    ) -> (any Error)? {
        switch exchange {
        case .pack(let keys):
            let part = cut(off: keys)
            let (bytes, failure) = part.packedOrFailed()
            replies.append(raw: bytes)
            return failure ?? part.diskFailure
        case .unpack(let bytes, let ownLag, let partLag, let ownKeys, let partKeys):
            // Splitting off no keys gives an empty machine to restore the data into.
            var part = cut(off: KeyPart(noneOf: .key))
            if part.unpack(bytes), part.catchUp(by: partLag, within: partKeys),
                catchUp(by: ownLag, within: ownKeys)
            {
                join(part)
            } else {
                replies.stop()
            }
            return part.diskFailure
        case .remove(let keys): return cut(off: keys).diskFailure
        case .skipIdentifiers(let time):
            skipAnyIdentifiers(upTo: time)
            return nil
        case .postpone(let span, let ownKeys):
            if !catchUp(by: span, within: ownKeys) { replies.stop() }
            return nil
        }
    }

    /// The whole state's snapshot in one array, with a length before each piece.
    package func packed() -> [UInt8] { packedOrFailed().bytes }

    private func packedOrFailed() -> (bytes: [UInt8], failure: (any Error)?) {
        var snapshot = snapshot()
        var packed = ByteWriter()
        var piece = ByteWriter()
        while snapshot.writePiece(into: &piece) {
            packed.writeBlob(piece.bytes)
            piece.removeAll()
        }
        return (packed.bytes, snapshot.failure)
    }

    /// Replaces the state with one that `packed` has returned. False if it can't be read.
    package mutating func unpack(_ bytes: [UInt8]) -> Bool {
        SnapshotPieces.reading(packed: bytes) { pieces in
            do {
                try restore(from: &pieces)
                return try pieces.next() == nil
            } catch { return false }
        }
    }
}

extension SnapshotPieces {
    /// Passes the pieces of what `packed` has returned to `body`.
    static func reading<Value>(packed bytes: [UInt8], _ body: (inout SnapshotPieces) -> Value)
        -> Value
    {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var pieces = SnapshotPieces {
                reader.remaining == 0 ? nil : try reader.readBlob()
            }
            return body(&pieces)
        }
    }
}

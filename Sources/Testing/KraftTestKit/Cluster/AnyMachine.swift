import KraftCalls

/// A type-erased state machine for `SimulatedCluster`. A `Simulation` has one machine type for all
/// groups, but a program has several, so each group gets this wrapper.
///
/// It forwards every call to a `MachineBox`, the type-erased holder that a real node uses too.
/// Commands and replies pass through as bytes. The box is a class, so copies share the machine.
package struct AnyMachine: Sendable {
    /// A command or a reply, as the machine encodes it.
    package struct Encoded: BinaryCodable {
        var bytes: [UInt8]

        package init(_ value: some BinaryCodable) { bytes = value.encoded }

        package func encode(into writer: inout ByteWriter) { writer.write(raw: bytes) }

        package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            bytes = Array(try reader.read(count: reader.remaining))
        }
    }

    package struct Snapshot: InspectableSnapshot {
        fileprivate var base: any StateSnapshot

        package mutating func attach(_ inspection: SnapshotInspection) {
            base = base.inspected(by: inspection)
        }

        package mutating func writePiece(into writer: inout ByteWriter) -> Bool {
            base.writePiece(into: &writer)
        }
    }

    let box: any ErasedBox

    init(_ box: MachineBox) {
        guard let box = box as? any ErasedBox else { preconditionFailure("all boxes are typed") }
        self.box = box
    }

    /// A copy of the machine; nil if it has another type.
    package func value<Machine: StateMachine & Sendable>(as type: Machine.Type) -> Machine? {
        (box as? TypedMachineBox<Machine>)?.frozen
    }

    /// Up to `limit` locks and decisions that transactions have left in the machine, of any age.
    package func leftovers(limit: Int) -> [TransactionLeftover] {
        box.transactionalState?.leftovers(at: .never, olderThan: .zero, limit: limit) ?? []
    }
}

extension AnyMachine: SplittableStateMachine {
    package mutating func apply(_ command: Encoded, at context: ApplyContext) -> Encoded {
        box.apply(command, at: context)
    }

    package mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        box.apply(batch: batch, &replies)
    }

    package var nextDeadline: GroupTime? { box.nextDeadline }
    package mutating func advance(at context: ApplyContext) { box.advance(at: context) }

    /// Does nothing. Real queries reach the machine through its keyspace, so this query only serves
    /// as a read barrier.
    package func answer(_ query: Void) {}

    package func digest() -> UInt64 { box.digest() }
    package func snapshot() -> Snapshot { Snapshot(base: box.snapshot()) }
    package mutating func restore(from pieces: inout SnapshotPieces) throws {
        try box.restore(from: &pieces)
    }

    package mutating func split(off part: KeyPart) -> AnyMachine {
        AnyMachine(box.split(off: part))
    }
    package mutating func absorb(_ part: AnyMachine) { box.absorb(part.box) }
    package var stateSize: StateSize? { box.measure() }
    package func middle(of part: KeyPart) -> [UInt8]? { box.middle(of: part) }
    package func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        box.borders(in: part, every: byteCount)
    }
}

/// The single operations that the simulator calls on a box's machine. A real node leaves them to
/// the box.
protocol ErasedBox: MachineBox {
    var transactionalState: (any TransactionalState)? { get }
    func apply(_ command: AnyMachine.Encoded, at context: ApplyContext) -> AnyMachine.Encoded
    func apply(batch: CommittedBatch, _ replies: inout ReplyBuffer)
    func advance(at context: ApplyContext)
    func absorb(_ part: MachineBox)
}

extension TypedMachineBox: ErasedBox {
    var transactionalState: (any TransactionalState)? { traits.keyspaceState?.recast(frozen) }

    func apply(_ command: AnyMachine.Encoded, at context: ApplyContext) -> AnyMachine.Encoded {
        guard let command = ByteReader.value(S.Command.self, of: command.bytes, as: .command) else {
            preconditionFailure("a leader checks each command")
        }
        return withArrangeable { .init($0.apply(command, at: context)) }
    }

    func apply(batch: CommittedBatch, _ replies: inout ReplyBuffer) {
        withArrangeable { $0.apply(batch, replies: &replies) }
    }

    func advance(at context: ApplyContext) { withArrangeable { $0.advance(at: context) } }

    func absorb(_ part: MachineBox) {
        guard let part = part as? TypedMachineBox<S> else {
            preconditionFailure("keys move only within a keyspace")
        }
        withArrangeable { $0.join(part.frozen) }
    }
}

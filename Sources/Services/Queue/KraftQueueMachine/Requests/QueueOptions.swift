import KraftMachines

/// What a command has in addition to its action. The public enums of commands and replies can't
/// gain cases, because programs switch over them.
///
/// Options, even with none set, also change the rules that an old queue follows: see `QueueRules`.
package struct QueueOptions: Hashable, Sendable {
    /// Brings the queue under the present `QueueRules`.
    package var upgradesQueue: Bool = false
    /// The command comes from an SQS client that takes the queue for a FIFO queue. An enqueue is then
    /// all or nothing, and an ack must come before its lease ends.
    package var expectsFIFO: Bool = false
    /// The jobs of an `arrive` leave another queue, so they need no further memory.
    package var isMove: Bool = false
    /// The queue refuses an `arrive` as it would refuse an `enqueue`.
    package var obeysLimits: Bool = false
    /// Identifies a lease of a FIFO queue. A retry gets the same jobs while they are leased.
    package var attempt: UInt64?
    /// A lease for a waiting worker, which follows an enqueue. The reply is then `leased`.
    package var lease: LeaseRequest?
    /// Replaces the action `redrive`, or explains a `stay`.
    package var order: MoveOrder?

    package init() {}
}

/// A change of a queue's `MoveTask`.
package enum MoveOrder: Hashable, Codable, BinaryCodable, Sendable {
    /// Refused with `changed` while another task is active.
    case start(id: UInt64, destination: String?, rate: UInt32?)
    case cancel(id: UInt64)
    /// Sets the next batch aside when the last one has left, or ends the task.
    case step
    /// Says why a job of the batch stays.
    case fail(reason: String)

    fileprivate var isSound: Bool {
        switch self {
        case .start(_, let name, let rate): name.map(QueueCommand.isName) != false && rate != 0
        case .fail(let reason): reason.utf8.count <= Settlement.reasonLimitBytes
        case .cancel, .step: true
        }
    }
}

extension QueueOptions: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        let flags: UInt8 = (expectsFIFO ? 1 : 0) | (upgradesQueue ? 2 : 0) | (obeysLimits ? 4 : 0)
        writer.write(flags)
        isMove.encode(into: &writer)
        attempt.encode(into: &writer)
        (lease != nil).encode(into: &writer)
        lease?.write(to: &writer)
        order.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let flags: UInt8 = try reader.read()
        guard flags <= 7 else { throw ByteReader.Malformed() }
        expectsFIFO = flags & 1 != 0
        upgradesQueue = flags & 2 != 0
        obeysLimits = flags & 4 != 0
        isMove = try reader.readFlag()
        attempt = try UInt64?(from: &reader)
        if try reader.readFlag() { lease = try LeaseRequest(reading: &reader) }
        order = try MoveOrder?(from: &reader)
        guard order?.isSound != false else { throw ByteReader.Malformed() }
    }
}

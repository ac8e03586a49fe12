import KraftRouting
import RaftCore

@testable import KraftMachines

/// Applies entries to a machine of records as a node does.
extension TransactionalMachine where Machine: RecordStateMachine {
    enum Ending: Equatable {
        case applied, locked
        case refused(String)

        func isRefusal(naming text: String) -> Bool {
            if case .refused(let reason) = self { reason.contains(text) } else { false }
        }
    }

    /// Whether a border here would part no keys that old entries have linked.
    func keepsLinks(at border: String) -> Bool {
        ![state.program.links, state.program.binding?.links].contains {
            $0?.parts(at: border.keyBytes) == true
        }
    }

    static func encoding(_ value: some BinaryCodable) -> [UInt8] {
        var writer = ByteWriter()
        value.encode(into: &writer)
        return writer.bytes
    }

    @discardableResult
    mutating func run(
        entry: [UInt8], owning owned: KeyPart? = KeyPart(allOf: .key),
        noting log: ChangeLog = ChangeLog()
    ) -> Ending {
        run(entries: [entry], owning: owned, noting: log)[0]
    }

    mutating func run(
        entries: [[UInt8]], owning owned: KeyPart?, noting log: ChangeLog, format: Int = 6,
        declaring logged: PartitionKey = Machine.partitionKey, at milliseconds: UInt64 = 0,
        advances: Bool = false
    ) -> [Ending] {
        let context = ApplyContext(index: LogIndex(1), time: GroupTime(milliseconds: milliseconds))
        let ownership = owned.map {
            KeyOwnership(
                part: $0, isEnforced: true,
                auditLevel: [.writes, .footprints, .partitions, .positions][format - 6],
                partitionKey: logged)
        }
        var (replies, start) = (ReplyBuffer(), 0)
        Array(entries.joined()).withUnsafeBytes { bytes in
            let batch = entries.map { entry in
                defer { start += entry.count }
                return CommittedBatch.Entry(
                    context: context,
                    bytes: .init(rebasing: bytes[start..<start + entry.count]))
            }
            batch.withUnsafeBufferPointer {
                apply(
                    CommittedBatch($0), after: advances ? context : nil, auditing: ownership,
                    replies: &replies, noting: log)
            }
        }
        return (0..<replies.count).map { index in
            let reply = Array(replies.writer.bytes[replies.reply(index)])
            if replies.isRefusal(index) { return .refused(String(decoding: reply, as: UTF8.self)) }
            return reply == Self.encoding(Reply.locked) ? .locked : .applied
        }
    }

    @discardableResult
    mutating func run(_ command: Machine.Command, owning owned: KeyPart? = KeyPart(allOf: .key))
        -> Ending
    {
        run(entry: Self.encoding(command), owning: owned)
    }

    private static var head: TransactionHead {
        TransactionHead(id: TransactionID(process: 1, number: 1), primary: "~", deadline: .never)
    }

    /// Prepares a transaction with this command.
    mutating func lock(_ key: KeyBytes, for command: Machine.Command) {
        var share = Transaction()
        share.add(Self.encoding(command), on: key)
        run(entry: Self.encoding(Command.transaction(.prepare(Self.head, share))))
    }

    mutating func commit(_ key: KeyBytes) {
        run(
            entry: Self.encoding(
                Command.transaction(.finish(Self.head.id, isCommitted: true, [key]))))
    }
}

/// The wrapper's commands and replies, and their encodings.
extension TransactionalMachine {
    /// A command of the wrapped machine (`own`), or a step of the commit protocol.
    package enum Command: BinaryCodable {
        case own(Machine.Command)
        case transaction(TransactionCommand)
    }

    package enum Reply: MarkedReply {
        case own(Machine.Reply)
        case transaction(TransactionReply)
        /// The command must wait, and nothing has changed. Propose it again soon.
        case locked
    }

    package static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        guard TransactionMark.begins(command) else { return Machine.canDecode(command) }
        if Machine.allowsTransactions, Machine.isUsualStep(command) { return true }
        guard let step = Machine.step(in: command) else {
            return MigrationCommand.step(in: command, for: Machine.self) != nil
                || KeyRuleEntry(entry: command) != nil
        }
        return !step.touchesKeys || Machine.allowsTransactions
    }

    package static func addsData(encoded command: UnsafeRawBufferPointer) -> Bool {
        guard TransactionMark.begins(command) else { return Machine.addsData(encoded: command) }
        // A migration in memory adds nothing, because values are converted when they are read.
        return Machine.step(in: command)?.addsData { Machine.addsData(encoded: $0) }
            ?? (Machine.isOnDisk && KeyRuleEntry(entry: command) == nil)
    }
}

extension TransactionalMachine.Command {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .own(let command): command.encode(into: &writer)
        case .transaction(let command):
            TransactionMark.write(to: &writer)
            command.encode(into: &writer)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self =
            reader.skipTransactionMark()
            ? .transaction(try TransactionCommand(from: &reader))
            : .own(try Machine.Command(from: &reader))
    }
}

/// Hides the wrapper from reflection, so that messages name the wrapped machine's command.
extension TransactionalMachine.Command: CustomReflectable {
    package var customMirror: Mirror {
        switch self {
        case .own(let command): Mirror(reflecting: command)
        case .transaction(let command): Mirror(reflecting: command)
        }
    }
}

extension TransactionalMachine.Reply {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .own(let reply): reply.encode(into: &writer)
        case .locked: TransactionMark.write(to: &writer)
        case .transaction(let reply):
            TransactionMark.write(to: &writer)
            reply.encode(into: &writer)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        if !reader.skipTransactionMark() {
            self = .own(try Machine.Reply(from: &reader))
        } else if reader.remaining == 0 {
            self = .locked
        } else {
            self = .transaction(try TransactionReply(from: &reader))
        }
    }
}

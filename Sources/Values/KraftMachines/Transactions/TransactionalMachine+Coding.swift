/// The encodings of the wrapper's commands and replies.
extension TransactionalMachine {
    /// Decodes a transaction's command. Nil if the bytes are malformed, or the machine can't
    /// execute the command.
    static func transaction(_ bytes: UnsafeRawBufferPointer) -> TransactionCommand? {
        var reader = ByteReader(bytes)
        guard reader.skipTransactionMark(), let command = try? TransactionCommand(from: &reader),
            reader.remaining == 0
        else { return nil }
        if let share = command.share {
            // Conditions need versions, which this machine's records don't have.
            guard share.conditions.isEmpty, share.steps.allSatisfy({ self.command(of: $0) != nil })
            else { return nil }
        }
        return command
    }

    /// Decodes a step's command. Nil if the command is malformed, or is about a key other than the
    /// step's.
    static func command(of step: Transaction.Step) -> Machine.Command? {
        let command = step.command.withUnsafeBytes { own($0) }
        guard let command, Machine.key(of: command) == step.key.bytes else { return nil }
        return command
    }

    static func own(_ bytes: UnsafeRawBufferPointer) -> Machine.Command? {
        var reader = ByteReader(bytes)
        guard let command = try? Machine.Command(from: &reader), reader.remaining == 0 else {
            return nil
        }
        return command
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

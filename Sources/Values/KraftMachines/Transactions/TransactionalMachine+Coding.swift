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
            guard share.conditions.isEmpty else { return nil }
            var steps: ArraySlice<Transaction.Step> = share.steps[...]
            while case .prepare = command, steps.last.flatMap(ReadStep.init) != nil {
                steps.removeLast()
            }
            guard steps.allSatisfy({ !$0.isRead && withCommand(of: $0) { _ in } }) else {
                return nil
            }
        }
        return command
    }

    /// Decodes a step's command, and lends it to `body`. Returns false instead if the command is
    /// malformed, or is about a key other than the step's.
    @inline(__always)
    static func withCommand(of step: Transaction.Step, _ body: (Machine.Command) -> Void) -> Bool {
        step.command.withUnsafeBytes { bytes in
            withCommand(in: bytes) { command in
                guard Machine.key(of: command) == step.key.bytes else { return false }
                body(command)
                return true
            }
        }
    }

    /// Returns the result of `body`, or false for a malformed command. Returning an optional command
    /// would look up its type at each call.
    @inline(__always)
    static func withCommand(in bytes: UnsafeRawBufferPointer, _ body: (Machine.Command) -> Bool)
        -> Bool
    {
        var reader = ByteReader(bytes)
        do {
            let command = try Machine.Command(from: &reader)
            return reader.remaining == 0 && body(command)
        } catch { return false }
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

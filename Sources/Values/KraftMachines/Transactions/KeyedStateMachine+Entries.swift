/// Reads the entries of a keyed group's log, which any client may have sent.
extension KeyedStateMachine {
    /// Decodes a step of a transaction. Nil for any other entry, and if the machine can't execute the step.
    static func step(in entry: UnsafeRawBufferPointer) -> TransactionCommand? {
        var reader = ByteReader(entry)
        guard reader.skipTransactionMark(), let step = try? TransactionCommand(from: &reader),
            reader.remaining == 0
        else { return nil }
        guard let share = step.share else { return step }
        // Conditions need versions, which this machine's keys don't have.
        guard share.conditions.isEmpty else { return nil }
        // Only a `prepare` may have reads, and only at its end.
        var commands: ArraySlice<Transaction.Step> = share.steps[...]
        while case .prepare = step, commands.last.flatMap(ReadStep.init) != nil {
            commands.removeLast()
        }
        return commands.allSatisfy { !$0.isRead && withCommand(of: $0) { _ in } } ? step : nil
    }

    /// Whether transactions may use the machine's keys. On disk, only SQL can try a command and take it back.
    static var allowsTransactions: Bool {
        let traits: MachineTraits = traits
        return traits.kind != .onDisk || traits.isRelational
    }

    /// The key of a command of the program; nil for any other entry.
    static func key(ofEntry entry: UnsafeRawBufferPointer) -> [UInt8]? {
        guard !TransactionMark.begins(entry) else { return nil }
        var reader = ByteReader(entry)
        return (try? Command(from: &reader)).map { key(of: $0) }
    }

    /// The keys that a command, a step or a reservation names; nil for any other entry.
    static func keys(ofEntry entry: UnsafeRawBufferPointer) -> KeySet? {
        if case .reserve(let keys, _) = KeyRuleEntry(entry: entry) { return keys }
        if let key = key(ofEntry: entry) { return KeySet(keys: [key]) }
        return step(in: entry).map { KeySet(keys: $0.ownKeys.map(\.bytes)) }
    }

    /// Decodes the command in a transaction, and lends it to `body`. Returns false instead if the command is
    /// malformed, or is about a key other than the step's.
    @inline(__always)
    static func withCommand(of step: Transaction.Step, _ body: (Command) -> Void) -> Bool {
        step.command.withUnsafeBytes { bytes in
            withCommand(in: bytes) { command in
                guard key(of: command) == step.key.bytes else { return false }
                body(command)
                return true
            }
        }
    }

    /// Returns the result of `body`, or false for a malformed command. Returning an optional command
    /// would look up its type at each call.
    @inline(__always)
    static func withCommand(in bytes: UnsafeRawBufferPointer, _ body: (Command) -> Bool) -> Bool {
        var reader = ByteReader(bytes)
        do {
            let command = try Command(from: &reader)
            return reader.remaining == 0 && body(command)
        } catch { return false }
    }
}

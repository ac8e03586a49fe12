import KraftMachines
import KraftRouting

/// Runs commands twice, and rolls them back each time. See `TrialFinding`.
extension SQLiteMachine {
    /// The reply is nil if the command has thrown, or has broken a rule.
    private typealias TrialRun = (reply: [UInt8]?, rows: UInt64)

    package func trial(of commands: [[UInt8]], at context: ApplyContext, mayRepeat: () -> Bool)
        -> TrialFinding?
    {
        // All exist at once, so that their sets and dictionaries get different orders.
        let decoded: [[Command]] = (0..<2).map { _ in
            commands.compactMap { ByteReader.value(Command.self, of: $0, as: .command) }
        }
        defer { extendLifetime(decoded) }
        guard decoded.allSatisfy({ $0.count == commands.count }),
            let first = try? tryOnce(decoded[0], at: context), mayRepeat(),
            let second = try? TrialFinding.inOtherMemory({ try tryOnce(decoded[1], at: context) })
        else { return nil }
        for (position, (expected, found)) in zip(first, second).enumerated() {
            guard let reply = expected.reply, let other = found.reply else {
                return expected.reply == found.reply ? nil : TrialFinding(at: position, .reply)
            }
            if expected.rows != found.rows { return TrialFinding(at: position, .writes) }
            if !Reply.isSameValue(reply, other) { return TrialFinding(at: position, .reply) }
        }
        return nil
    }

    /// Stops at the first command that is refused, as a transaction does.
    private func tryOnce(_ commands: [Command], at context: ApplyContext) throws -> [TrialRun] {
        try withStore { store in
            try store.attempt {
                var runs: [TrialRun] = []
                for (position, command) in commands.enumerated() {
                    let reply: Reply? = try? outcome(
                        of: command, at: context.beginning(run: UInt64(position)),
                        confinedTo: writablePart ?? KeyPart(allOf: .key), isAttempt: true
                    ).get()
                    if let failure { throw failure }
                    runs.append(
                        (
                            reply.flatMap { ByteWriter.bytes(of: $0) },
                            store.connection.restrictions.written.net
                        ))
                    if reply.map(Model.isRefusal) ?? true { break }
                }
                return (runs, false)
            }
        }
    }
}

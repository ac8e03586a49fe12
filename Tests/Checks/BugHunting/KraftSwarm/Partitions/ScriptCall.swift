import KraftCalls
import KraftTestKit

/// One call of a keyspace as data, so that any version of a program can make it.
enum ScriptCall {
    case command(Script)
    case query(Script, ReadConsistency)
    case transaction([Script])
    /// Reads, and then adds commands.
    case closure(Script, [Script])
    /// Its replies are the records of each group.
    case readAll

    /// The script that runs first, and outside a transaction.
    var plainScript: Script? {
        switch self {
        case .command(let script), .query(let script, _), .closure(let script, _): script
        case .transaction, .readAll: nil
        }
    }

    var transactionScripts: [Script] {
        switch self {
        case .transaction(let scripts), .closure(_, let scripts): scripts
        case .command, .query, .readAll: []
        }
    }
}

extension ScriptedMachine {
    static func definition(_ name: String, _ routing: KeyspaceRouting) throws(KraftError)
        -> KeyspaceDefinition
    {
        try KeyspaceDefinition(name, routing, settings: KeyspaceSettings(isDividing: false)) {
            make(deadlinePrefixes: [""], clock: ScriptClock())
        }
    }

    /// Nil unless the replica has this machine.
    static func pendingDeadlines(in replica: AnyMachine) -> [Int]? {
        replica.value(as: TransactionalMachine<Self>.self)?.machine.pendingDeadlines
    }

    /// Makes a call as a program with this machine does.
    static func replies(to call: ScriptCall, in loop: LoopKeyspace) async throws -> [Observations] {
        let (keyspace, timeout): (Keyspace<Self>, Duration) = (
            Keyspace(loop.table, loop.caller), .seconds(60)
        )
        switch call {
        case .command(let command): return [try await keyspace.propose(command, timeout: timeout)]
        case .query(let query, let mode):
            return [try observations(in: await keyspace.read(query, mode, timeout: timeout))]
        case .transaction(let commands):
            return try await keyspace.transaction(commands, timeout: timeout)
        case .closure(let query, let commands):
            let (seen, pending) = try await keyspace.transaction(timeout: timeout) { transaction in
                let answer: Answer = try await transaction.read(query, in: keyspace)
                return (
                    try observations(in: answer),
                    try commands.map { try transaction.add($0, to: keyspace) }
                )
            }
            return try [seen] + pending.map { try $0.get() }
        case .readAll:
            return try await keyspace.readAll(
                Script(id: 0, key: nil, scans: true), timeout: timeout
            )
            .map(observations)
        }
    }
}

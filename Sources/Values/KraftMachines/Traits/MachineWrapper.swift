import KraftRouting

/// A state machine that keeps some state of Kraft's beside a program's machine: `TransactionalMachine`
/// or `MigratingMachine`. This protocol lets other code reach the wrapped machine through either.
package protocol MachineWrapper: MigratingState, CustomFingerprinting {
    associatedtype Wrapped: StateMachine

    var machine: Wrapped { get }

    /// Calls the machine's `postpone(by:)`, and undoes its writes to the keys of other groups.
    ///
    /// - Parameter owned: Nil allows all keys.
    mutating func postpone(by span: Duration, within owned: KeyPart?)

    /// See `StateMachine.outline(round:)`.
    func customOutline(round: UInt64) -> StateOutline?

    /// See `BuiltInStateMachine`.
    mutating func skipIdentifiers(upTo time: GroupTime)
}

extension MachineWrapper {
    static var wrappedTraits: MachineTraits { Wrapped.traits }

    package static var migrationSteps: [MigrationStep] { Wrapped.declaredSteps }

    package var wrappedTables: (any RelationalStateMachine)? { machine.tables }
}

extension StateMachine {
    /// The machine's SQL tables, also if it is wrapped; nil if it has none.
    package var tables: (any RelationalStateMachine)? {
        let traits: MachineTraits = Self.traits
        guard traits.isRelational else { return nil }
        return traits.relational?.recast(self) ?? traits.wrapper?.recast(self).wrappedTables
    }
}

/// The state of a group in a keyspace with transactions and feeds: a `TransactionalMachine`, or the
/// key-value store.
package protocol KeyspaceState: StateMachine, TransactionalState, FollowableState, Sendable {}

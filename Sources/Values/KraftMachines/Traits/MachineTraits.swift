import CKraftThread
import KraftRouting

/// Says what a type of state machine can do, so that the rest of Kraft needn't ask with casts.
///
/// A program declares its machine's abilities by conforming to protocols. Kraft's code is generic over
/// `StateMachine` alone, so it would have to test for these protocols at each use, and could combine the
/// answers differently in each place. This class tests once for each type.
///
/// `@unchecked Sendable`: nothing in it changes.
package final class MachineTraits: @unchecked Sendable {
    /// Where the machine runs. The engine keeps this much for each group.
    package let kind: MachineKind
    /// Whether the machine notes its changes for feeds.
    package let hasFeed: Bool

    // Each of these is the machine's own type, if that has the protocol. `recast` leads to its methods.
    package let keyed: (any KeyedStateMachine.Type)?
    package let splittable: (any SplittableStateMachine.Type)?
    package let postponable: (any PostponableStateMachine.Type)?
    package let disk: (any DiskStateMachine.Type)?
    package let caching: (any CachingStateMachine.Type)?
    package let records: (any RecordStateMachine.Type)?
    package let expiring: (any ExpiringStateMachine.Type)?
    package let relational: (any RelationalStateMachine.Type)?
    package let builtIn: (any BuiltInStateMachine.Type)?
    package let wrapper: (any MachineWrapper.Type)?
    package let audited: (any AuditedState.Type)?
    package let keyspaceState: (any KeyspaceState.Type)?

    private let isClass: Bool
    /// Nil unless the machine is a wrapper.
    private let wrapped: MachineTraits?

    fileprivate init<Machine: StateMachine>(of type: Machine.Type) {
        keyed = type as? any KeyedStateMachine.Type
        splittable = type as? any SplittableStateMachine.Type
        postponable = type as? any PostponableStateMachine.Type
        disk = type as? any DiskStateMachine.Type
        caching = type as? any CachingStateMachine.Type
        records = type as? any RecordStateMachine.Type
        expiring = type as? any ExpiringStateMachine.Type
        relational = type as? any RelationalStateMachine.Type
        builtIn = type as? any BuiltInStateMachine.Type
        wrapper = type as? any MachineWrapper.Type
        audited = type as? any AuditedState.Type
        keyspaceState = type as? any KeyspaceState.Type
        isClass = type is AnyObject.Type
        wrapped = wrapper?.wrappedTraits
        kind = disk != nil ? .onDisk : Machine.appliesOffLoop ? .offLoop : .onLoop
        hasFeed = keyspaceState != nil && wrapped?.showsChanges != false
    }

    /// The traits of the program's own machine, which this machine may wrap.
    package var program: MachineTraits { wrapped ?? self }

    // MARK: What follows from the protocols

    package var partitionKey: PartitionKey { program.keyed?.partitionKey ?? .undeclared }

    /// Whether copies of the machine share their state, so that no other thread can work on a copy.
    package var isObject: Bool { program.isClass }
    package var isRelational: Bool { program.relational != nil }

    /// Whether a `KeyAudit` judges which keys the commands use. Kraft's own machines need no such check.
    package var isAudited: Bool {
        audited != nil && (isRelational || program.records != nil && program.builtIn == nil)
    }

    /// Whether calls are kept to the positions of their keys, because the program declares no partition key.
    package var isBoundByPositions: Bool {
        isAudited && program.builtIn == nil && !partitionKey.isDeclared
    }

    /// Whether a command may use keys that begin otherwise than its own, and a run on a copy shows which ones.
    package var rehearsesCommands: Bool { isBoundByPositions && hasCheapCopies }

    /// Whether a wrapper can see which keys the machine changes, and should note them.
    private var showsChanges: Bool {
        (records != nil || relational != nil) && builtIn?.hasFeed != false
    }

    /// Whether a large state may be split on another thread, as a copy.
    package var dividesAsCopy: Bool { hasCheapCopies || builtIn?.dividesAsCopy == true }

    /// Whether other threads may answer queries from a copy, without a turn of the loop.
    package var hasViews: Bool {
        hasCheapCopies && program.caching == nil && program.builtIn == nil
    }

    /// Only records are known to be cheap to change while a copy of them exists.
    private var hasCheapCopies: Bool { program.records != nil && !isObject }

    /// Whether a worker calls `tendCache`.
    package var tendsCache: Bool { caching != nil && kind == .onLoop && !isClass }

    /// The wrapper, if the program has migrations.
    package var migrating: (any MigratingState.Type)? {
        wrapper?.migrations.isEmpty == false ? wrapper : nil
    }

    /// What a replica records about a program that lets records expire: the fingerprint of its last
    /// migration, or 0 if it has none. Nil for other programs.
    package var expiryMark: Int64? {
        program.expiring.map { $0.declaredSteps.last?.fingerprint ?? 0 }
    }

    package var fingerprinting: Fingerprinting {
        if program.builtIn != nil { return .none }
        if isRelational || program.records != nil { return .cheap }
        // A machine on disk gives snapshots only at checkpoints, and a digest alone proves nothing.
        return kind == .onDisk ? .none : .expensive
    }
}

/// Where a state machine runs and keeps its state. See docs/decisions/0051-machines-on-disk.md.
package enum MachineKind: UInt8, Sendable {
    /// On the node's event loop, with its state in memory.
    case onLoop
    /// On a worker thread, with its state in memory.
    case offLoop
    /// On a worker thread, with its state in its own folder.
    case onDisk
}

extension StateMachine {
    package static var traits: MachineTraits {
        // Swift has no stored properties for generic types, so a table in C keeps the traits for good.
        let type: UnsafeRawPointer = unsafeBitCast(
            ObjectIdentifier(self), to: UnsafeRawPointer.self)
        if let known = kraft_type_value(type) {
            return Unmanaged<MachineTraits>.fromOpaque(known).takeUnretainedValue()
        }
        let traits = MachineTraits(of: self)
        kraft_set_type_value(type, Unmanaged.passRetained(traits).toOpaque())
        return traits
    }

    /// Returns a machine of this very type, with the type's protocol: `traits.disk?.recast(machine)`.
    package static func recast<Machine: StateMachine>(_ machine: Machine) -> Self {
        precondition(Machine.self == Self.self, "these are the traits of another machine")
        return unsafeBitCast(machine, to: Self.self)
    }

    /// Like `recast(_:)`, for changes. A copy would make each change copy the memory that it touches.
    package mutating func recast<Machine, Result>(
        as _: Machine.Type, _ body: (inout Machine) throws -> Result
    ) rethrows -> Result {
        precondition(Machine.self == Self.self, "these are the traits of another machine")
        return try withUnsafeMutablePointer(to: &self) {
            try body(&UnsafeMutableRawPointer($0).assumingMemoryBound(to: Machine.self).pointee)
        }
    }
}

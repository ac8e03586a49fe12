import KraftRouting
import RaftCore

/// Checks whether a type of state machine can decode a command. The leader checks this before a
/// command goes into the log, because a replica halts at a committed command that it can't decode.
package struct CommandCheck {
    private let type: any StateMachine.Type
    /// Replaces the state machine's own check in simulations.
    private let simulated: ((UnsafeRawBufferPointer) -> Bool)?
    fileprivate let machineName: String
    fileprivate let builtIn: (any BuiltInStateMachine.Type)?
    /// Whether the machine has a `KeyAudit`.
    package let isAudited: Bool
    /// Whether the machine is a program's own, in a keyspace. Its `AuditLevel` counts then.
    fileprivate let hasKeyRules: Bool
    /// Undeclared unless the machine has a `KeyAudit`.
    fileprivate let partitionKey: PartitionKey
    /// Human-readable, such as `Command of Flags`.
    package let name: String
    /// Returns `name`, with the name of the case if the command is an enum. This decodes the
    /// command, which may trap if another replica trapped at it.
    package var describe: (UnsafeRawBufferPointer) -> String

    package init<Machine: StateMachine>(_ type: Machine.Type) { self.init(type, simulated: nil) }

    /// For simulated programs that know fewer commands than the current one.
    package init<Machine: StateMachine>(
        _ type: Machine.Type, canDecode: @escaping (UnsafeRawBufferPointer) -> Bool
    ) {
        self.init(type, simulated: canDecode)
    }

    private init<Machine: StateMachine>(
        _ type: Machine.Type, simulated: ((UnsafeRawBufferPointer) -> Bool)?
    ) {
        self.type = type
        self.simulated = simulated
        builtIn = Machine.traits.builtIn
        isAudited = Machine.traits.isAudited
        hasKeyRules =
            isAudited || Machine.traits.audited != nil && Machine.traits.program.builtIn == nil
        partitionKey = isAudited ? Machine.traits.partitionKey : .undeclared
        machineName = String(decoding: Machine.typeName.utf8.prefix(120), as: UTF8.self)
        name = "\(Machine.Command.self) of \(machineName)"
        describe = { [name, machineName] command in
            var reader = ByteReader(command)
            guard let value = try? Machine.Command(from: &reader),
                let label = CommandCheck.caseName(of: value)
            else { return name }
            return "\(Machine.Command.self).\(label) of \(machineName)"
        }
    }

    fileprivate var machine: ObjectIdentifier { ObjectIdentifier(type) }

    fileprivate var keyFunction: KeyFunction? { .of(type) }

    fileprivate var isPostponable: Bool { type.traits.postponable != nil }

    // Through the metatype rather than a closure, which would be retained and released each time.
    @inline(__always)
    package func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        if let simulated { return simulated(command) }
        return type.canDecode(command)
    }

    fileprivate func addsData(_ command: UnsafeRawBufferPointer) -> Bool {
        type.addsData(encoded: command)
    }

    fileprivate func decodingFault(of command: UnsafeRawBufferPointer) -> String? {
        type.decodingFault(of: command)
    }

    /// Nil if the command isn't an enum.
    private static func caseName(of command: Any) -> String? {
        let mirror = Mirror(reflecting: command)
        guard mirror.displayStyle == .enum else { return nil }
        return mirror.children.first?.label ?? "\(command)"
    }
}

extension StateMachine {
    fileprivate static func decodingFault(of command: UnsafeRawBufferPointer) -> String? {
        var reader = ByteReader(command)
        do { _ = try Command(from: &reader) } catch { return error.reason }
        return nil
    }
}

/// The `CommandCheck` of each group, by slot (the group's index in the engine's tables). There may
/// be many groups but there are few types, so groups of one type share a check.
struct CommandChecks {
    private var checks: [CommandCheck] = []
    /// An index into `checks`, by slot; -1 for none.
    private var checkIndexes: [Int16] = []
    /// Whether any type `hasKeyRules`.
    private(set) var hasAuditedTypes: Bool = false

    mutating func set(_ check: CommandCheck, of slot: GroupSlot) {
        hasAuditedTypes = hasAuditedTypes || check.hasKeyRules
        while checkIndexes.count <= slot.rawValue { checkIndexes.append(-1) }
        if let known = checks.firstIndex(where: { $0.machine == check.machine }) {
            checkIndexes[slot.rawValue] = Int16(known)
        } else if checks.count < Int(Int16.max) {
            checkIndexes[slot.rawValue] = Int16(checks.count)
            checks.append(check)
        } else {
            checkIndexes[slot.rawValue] = -1
        }
    }

    private func check(of slot: GroupSlot) -> CommandCheck? {
        guard slot.rawValue < checkIndexes.count, checkIndexes[slot.rawValue] >= 0 else {
            return nil
        }
        return checks[Int(checkIndexes[slot.rawValue])]
    }

    @inline(__always)
    func allows(_ command: UnsafeRawBufferPointer, _ slot: GroupSlot) -> Bool {
        guard slot.rawValue < checkIndexes.count, checkIndexes[slot.rawValue] >= 0 else {
            return true
        }
        return checks[Int(checkIndexes[slot.rawValue])].canDecode(command)
    }

    @inline(__always)
    func namesTime(_ command: UnsafeRawBufferPointer, _ slot: GroupSlot) -> Bool {
        slot.rawValue < checkIndexes.count && checkIndexes[slot.rawValue] >= 0
            && checks[Int(checkIndexes[slot.rawValue])].builtIn?.namesTime(command: command) == true
    }

    func addsData(_ command: UnsafeRawBufferPointer, _ slot: GroupSlot) -> Bool {
        check(of: slot)?.addsData(command) ?? true
    }

    func decodingFault(of command: UnsafeRawBufferPointer, _ slot: GroupSlot) -> String? {
        check(of: slot)?.decodingFault(of: command)
    }

    func name(_ slot: GroupSlot) -> String { check(of: slot)?.name ?? "command" }

    /// The name of the state machine's type; empty if it isn't known.
    func machine(_ slot: GroupSlot) -> String { check(of: slot)?.machineName ?? "" }

    func isAudited(_ slot: GroupSlot) -> Bool {
        slot.rawValue < checkIndexes.count && checkIndexes[slot.rawValue] >= 0
            && checks[Int(checkIndexes[slot.rawValue])].isAudited
    }

    func hasKeyRules(_ slot: GroupSlot) -> Bool {
        slot.rawValue < checkIndexes.count && checkIndexes[slot.rawValue] >= 0
            && checks[Int(checkIndexes[slot.rawValue])].hasKeyRules
    }

    /// What the group's machine declares; nil if the machine isn't known.
    @inline(__always)
    func partitionKey(_ slot: GroupSlot) -> PartitionKey? {
        guard slot.rawValue < checkIndexes.count, checkIndexes[slot.rawValue] >= 0 else {
            return nil
        }
        return checks[Int(checkIndexes[slot.rawValue])].partitionKey
    }

    func isPostponable(_ slot: GroupSlot) -> Bool { check(of: slot)?.isPostponable ?? false }

    /// A part of a group's keyspace, able to look up keys if the group's machine has the function.
    func withFunction(_ part: KeyPart, _ slot: GroupSlot) -> KeyPart {
        part.with(check(of: slot)?.keyFunction)
    }

    /// Whether the group's machine is known to place keys differently than `part` does.
    func lacksFunction(of part: KeyPart, _ slot: GroupSlot) -> Bool {
        part.placement.isFunction && check(of: slot) != nil
            && !withFunction(part, slot).canLookUpKeys
    }

    func describe(_ command: UnsafeRawBufferPointer, _ slot: GroupSlot) -> String {
        check(of: slot)?.describe(command) ?? name(slot)
    }
}

extension Engine {
    /// From now on, this node refuses commands that the group's state machine can't decode when it
    /// leads the group.
    package mutating func checkCommands(of slot: GroupSlot, by check: CommandCheck) {
        checks.set(check, of: slot)
    }

    /// Whether the leader may append a proposal: the state machine can decode its command, or can
    /// accept the keys that it brings from another group.
    @inline(__always)
    func canDecode(_ payload: UnsafeRawBufferPointer, _ kind: EntryKind, _ slot: GroupSlot) -> Bool
    {
        guard kind != .session, kind != .keyRange else {
            return kind == .session || rejection(toOrder: payload, slot) == nil
        }
        let command = UnsafeRawBufferPointer(rebasing: payload[kind.headerSize(of: payload)...])
        return checks.allows(command, slot)
    }
}

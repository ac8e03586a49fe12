/// What a group's state says about the program that has written it. Needs format 6, so nothing of it
/// is stored while it is empty.
struct ProgramState: Equatable, Codable, BinaryCodable {
    /// How many migrations were taken. SQL machines count them in their databases.
    private(set) var step: Int = 0
    private var lastStep: MigrationStep?
    /// Records from this key on may still have an earlier type. Nil if none has.
    var unconverted: [UInt8]?
    /// The `ValueKind` of the records at `step`; nil if it isn't recorded.
    var recordKind: String?
    /// Nil while each command has written only its own key.
    var links: KeyLinks?
    /// Until this time, in milliseconds, further locks are refused while a step waits for the present ones.
    private(set) var drainEnd: UInt64?

    // These need format 7. They aren't encoded while they are nil.
    var binding: KeyBinding?
    var deferredAdvance: DeferredAdvance?
    var expiries: DeferredExpiries?
    /// True once the group has had an unreadable record. Its commands may then write no further ones.
    var checksWrites: Bool?
    private var reserved: Reservations?
    private var held: ReadHolds?

    /// Long enough for abandoned locks to be resolved. Part of the format.
    private static var drainMilliseconds: UInt64 { 3_000 }

    init() {}

    var isEmpty: Bool {
        step == 0 && recordKind == nil && links == nil && drainEnd == nil && !needsFormat7
    }

    var needsFormat7: Bool {
        binding != nil || hasWaiters || hasHolds || checksWrites != nil || expiries != nil
    }
    var hasWaiters: Bool {
        deferredAdvance != nil || reserved != nil || expiries?.overdueTime != nil
    }

    var reservations: Reservations {
        get { reserved ?? Reservations() }
        set { reserved = newValue.isEmpty ? nil : newValue }
    }

    var hasHolds: Bool { held != nil }

    var holds: ReadHolds {
        get { held ?? ReadHolds() }
        set { held = newValue.isEmpty ? nil : newValue }
    }

    /// When a group's keys change, its calls begin again, and its deadline is due at once.
    mutating func dropWaiters() {
        deferredAdvance = nil
        expiries = nil
        reserved = nil
    }

    func isDraining(at time: GroupTime) -> Bool { time.milliseconds < drainEnd ?? 0 }

    mutating func endDrain() { drainEnd = nil }

    /// Decides whether an entry puts its step off. The wait begins again if it ended long ago, because
    /// other transactions have taken locks since.
    mutating func drain(hasLocks: Bool, at time: GroupTime) -> Bool {
        let now: UInt64 = time.milliseconds
        if drainEnd.map({ now > $0 && now - $0 > Self.drainMilliseconds }) ?? true {
            drainEnd = now + Self.drainMilliseconds
        }
        if !hasLocks || !isDraining(at: time) { drainEnd = nil }
        return drainEnd != nil
    }

    var migrationState: MigrationState {
        MigrationState(step: step, hasWaitingRows: unconverted != nil)
    }

    /// Takes all steps up to this one, which the program must know. Returns whether there were any.
    @discardableResult
    mutating func advance(to target: Int, of machine: (some StateMachine).Type) -> Bool {
        guard target > step else { return false }
        (step, lastStep) = (target, machine.declaredSteps[target - 1])
        return true
    }

    /// Reads the state, and throws unless the program knows the steps that were taken.
    init(from reader: inout ByteReader, of machine: (some StateMachine).Type) throws {
        try self.init(from: &reader)
        guard step >= 0, (step == 0) == (lastStep == nil) else { throw ByteReader.Malformed() }
        guard let lastStep, machine.declaredSteps.dropFirst(step - 1).first != lastStep else {
            return
        }
        throw ByteReader.Malformed(
            because: "the stored state has taken the migration '\(lastStep.name)' as step \(step), "
                + "and the migrations of \(machine.typeName) differ up to there: start a program "
                + "that has all those steps, in their order and with their conversions")
    }
}

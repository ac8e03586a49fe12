/// What a group knows about the program that has written its state. With it, the group can refuse a program
/// that would misread the state, and a split that would break the program's calls.
struct ProgramState: Equatable {
    /// How many migrations were taken. SQL machines count them in their databases.
    private(set) var step: Int = 0
    /// Nil exactly if `step` is 0.
    private(set) var lastStep: MigrationStep?
    /// Records from this key on may still have an earlier type. Nil if none has.
    var unconverted: [UInt8]?
    /// The `ValueKind` of the records at `step`; nil if it isn't recorded.
    var recordKind: String?
    /// True once the group has had an unreadable record. Its commands may then write no further ones.
    var checksWrites: Bool?
    /// The keys that commands have written together. Nil while each has written only its own key.
    var links: KeyLinks?
    /// The keys that calls have used together.
    var binding: KeyBinding?
    /// The links of `binding` that forced splits have parted. They prevent no split.
    var partedLinks: KeyLinks?

    init() {}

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

    /// Throws unless the program knows the steps that were taken.
    init(_ stored: StoredProgramState, of machine: (some StateMachine).Type) throws {
        (step, lastStep) = (stored.step, stored.lastStep)
        unconverted = stored.unconverted
        recordKind = stored.recordKind
        checksWrites = stored.checksWrites
        links = stored.links
        binding = stored.binding
        partedLinks = stored.partedLinks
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

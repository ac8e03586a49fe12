/// The form in which snapshots have a `ProgramState`, and the parts of a `KeyAdmission` besides the locks and
/// the seal. The names and the order of these properties are part of the format, so the types in memory can
/// change without it. It isn't stored while it is empty, nor is a property that is nil.
struct StoredProgramState: Codable, BinaryCodable {
    let step: Int
    let lastStep: MigrationStep?
    let unconverted: [UInt8]?
    let recordKind: String?
    let links: KeyLinks?
    private let drainEnd: UInt64?
    let binding: KeyBinding?
    private let deferredAdvance: DeferredAdvance?
    private let expiries: DeferredExpiries?
    let checksWrites: Bool?
    private let reserved: Reservations?
    private let held: SharedLocks?
    let partedLinks: KeyLinks?

    init(_ program: ProgramState, _ admission: KeyAdmission = KeyAdmission()) {
        step = program.step
        lastStep = program.lastStep
        unconverted = program.unconverted
        recordKind = program.recordKind
        links = program.links
        drainEnd = admission.drain.endMilliseconds
        binding = program.binding
        deferredAdvance = admission.deferredAdvance
        expiries = admission.deferredExpiries
        checksWrites = program.checksWrites
        reserved = admission.reservations.isEmpty ? nil : admission.reservations
        held = admission.sharedLocks.isEmpty ? nil : admission.sharedLocks
        partedLinks = program.partedLinks
    }

    func restore(_ admission: inout KeyAdmission) {
        admission.drain = MigrationDrain(endMilliseconds: drainEnd)
        admission.deferredAdvance = deferredAdvance
        admission.deferredExpiries = expiries
        admission.reservations = reserved ?? Reservations()
        admission.sharedLocks = held ?? SharedLocks()
    }

    var isEmpty: Bool {
        step == 0 && recordKind == nil && links == nil && drainEnd == nil && binding == nil
            && deferredAdvance == nil && expiries == nil && checksWrites == nil && reserved == nil
            && held == nil && partedLinks == nil
    }
}

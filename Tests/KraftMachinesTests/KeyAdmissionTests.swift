import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftMachines

/// The rule of `KeyAdmission` with plain sets. A key is one byte.
private struct NaiveAdmission {
    var isSealed = false
    /// The attempt that has locked each key, and whether its commit writes the key.
    var locks: [UInt8: (attempt: UInt64, writes: Bool, since: UInt64)] = [:]
    var sharedLocks: [UInt64: Set<UInt8>] = [:]
    var reservations: [UInt64: (keys: Set<UInt8>, end: UInt64)] = [:]
    var overdue: Set<UInt8> = []

    var shared: Set<UInt8> { Set(sharedLocks.values.joined()) }

    func runWaits(on keys: Set<UInt8>) -> Bool {
        keys.contains { locks[$0] != nil || overdue.contains($0) }
    }

    func prepareWaits(on keys: Set<UInt8>, id: UInt64) -> Bool {
        let isReserved = reservations.values.contains { !$0.keys.isDisjoint(with: keys) }
        return isReserved && reservations[id] == nil || !overdue.isDisjoint(with: keys)
    }

    mutating func reserve(_ keys: Set<UInt8>, id: UInt64, now: UInt64) {
        guard let oldest = keys.compactMap({ locks[$0]?.since }).min() else { return }
        let age = now - oldest
        reservations[id] = age < 5_000 ? (keys, now + min(500 + 2 * age, 2_500)) : nil
    }
}

/// Makes the same drawn changes to a `KeyAdmission` and to its model.
private struct AdmissionTrial {
    private static let allKeys: ClosedRange<UInt8> = 1...10

    private var state = KeyedGroupState(of: Counters.self)
    private var model = NaiveAdmission()
    private var random: SeededRandom
    private var now: UInt64 = 1
    private var attemptCount: UInt64 = 0
    /// How often each kind of question was answered with yes, and with no.
    private(set) var answers: [String: Set<Bool>] = [:]

    init(seed: UInt64) { random = SeededRandom(seed: seed, stream: 1) }

    private var time: GroupTime { GroupTime(milliseconds: now) }

    /// A range and a single key.
    private mutating func drawKeys() -> (set: KeySet, plain: Set<UInt8>) {
        let (start, single) = (drawKey(), drawKey())
        let end = min(start + UInt8(random.below(3)), Self.allKeys.upperBound + 1)
        let range = start < end ? [KeyInterval(start: [start], end: [end])] : []
        return (KeySet(range + [KeyInterval(key: [single])]), Set(start..<end).union([single]))
    }

    private mutating func drawKey() -> UInt8 { random.pick(Array(Self.allKeys)) }

    private func share(on key: UInt8) throws -> Transaction {
        var share = Transaction()
        share.add([key], on: try #require(KeyBytes([key])))
        return share
    }

    mutating func change() throws {
        switch random.below(12) {
        case 0, 1, 2: try prepare()
        case 3, 4: finish()
        case 5, 6:
            let (keys, id) = (drawKeys(), try share(on: drawKey()).reservationID)
            state.admission.reserve(keys.set, for: id, at: time)
            model.reserve(keys.plain, id: id, now: now)
        case 7:
            let id = try share(on: drawKey()).reservationID
            state.admission.endReservation(id)
            model.reservations[id] = nil
        case 8:
            let keys = random.chance(400) ? drawKeys() : nil
            state.admission.deferredAdvance = keys.flatMap {
                DeferredAdvance(.waits($0.set), after: nil, at: time)
            }
            model.overdue = keys?.plain ?? []
        case 9:
            model.isSealed = random.chance(200)
            state.admission.isSealed = model.isSealed
        case 10: try splitAndMerge()
        default: try state.restore(state.header, of: Counters.self) { _ in nil }
        }
        now += random.pick(0, 1, 50, 400, 2_000)
        state.admission.expire(at: time)
        model.reservations = model.reservations.filter { $0.value.end > now }
    }

    /// Prepares an attempt on one key, which writes that key or reads others.
    private mutating func prepare() throws {
        attemptCount += 1
        let (key, reads) = (drawKey(), drawKeys())
        let share = try share(on: key)
        let head = TransactionHead(
            id: TransactionID(process: 1, number: attemptCount), primary: "p", deadline: .never)
        guard random.chance(500) else {
            guard model.locks[key] == nil else { return }
            state.admission.transactions.add(
                .init(key: share.keys[0], head: head, index: .zero, time: time, effect: .removal))
            model.locks[key] = (attemptCount, true, now)
            return
        }
        let isFree = !model.runWaits(on: [key]) && model.overdue.isDisjoint(with: reads.plain)
        let meetsWrite = reads.plain.contains { model.locks[$0]?.writes == true }
        let isAdmitted = state.admission.admitReads(reads.set, of: share, behind: nil, at: time)
        compare("reads", isAdmitted, isFree && !meetsWrite)
        if isFree, meetsWrite { model.reserve(reads.plain, id: share.reservationID, now: now) }
        guard isAdmitted else { return }
        state.admission.lockReads(reads.set, of: share, for: head, index: .zero, at: time)
        model.locks[key] = (attemptCount, false, now)
        model.sharedLocks[attemptCount] = reads.plain
        model.reservations[share.reservationID] = nil
    }

    private mutating func finish() {
        guard let lock = random.element(state.admission.transactions.locks) else { return }
        _ = state.admission.transactions.unlock([lock.key], of: lock.head.id)
        state.admission.releaseSharedLocks(of: lock.head.id)
        model.locks[lock.key.bytes[0]] = nil
        model.sharedLocks[lock.head.id.number] = nil
    }

    /// Each side must protect its own keys, and nobody waits afterwards.
    private mutating func splitAndMerge() throws {
        let border = drawKey()
        let other = state.split(off: try #require(KeyPart(.key, from: [border], to: nil)))
        model.reservations = [:]
        model.overdue = []
        for key in Self.allKeys {
            compareUses(of: key, in: (key < border ? state : other).admission)
        }
        state.absorb(other, valueKind: nil)
    }

    mutating func compareAll() throws {
        let admission = state.admission
        #expect(admission.isValid)
        for key in Self.allKeys {
            compareUses(of: key, in: admission)
            let share = try share(on: key)
            compare(
                "commit", admission.mustWait(.commit(share), behind: nil),
                model.overdue.contains(key))
            compare(
                "prepare", admission.mustWait(.prepare(share), behind: nil),
                model.prepareWaits(on: [key], id: share.reservationID))
        }
        let keys = drawKeys()
        var footprint = Footprint()
        for interval in keys.set.intervals { footprint.note(interval) }
        let verdict = admission.verdict(on: footprint, by: .deadline, under: KeyRule(), behind: nil)
        let waits = if case .waits = verdict { true } else { false }
        compare("run", waits, model.runWaits(on: keys.plain))
    }

    private mutating func compareUses(of key: UInt8, in admission: KeyAdmission) {
        compare(
            "command", admission.mustWait(.command(key: [key]), behind: nil),
            model.isSealed || model.runWaits(on: [key]))
        compare(
            "write", admission.mustWait(.write(key: [key]), behind: nil), model.shared.contains(key)
        )
        compare(
            "discard", admission.mustWait(.discard(KeyInterval(prefix: [key])), behind: nil),
            model.shared.contains(key) || model.locks[key] != nil)
    }

    private mutating func compare(_ question: String, _ answer: Bool, _ expected: Bool) {
        answers[question, default: []].insert(answer)
        if answer != expected { Issue.record("\(question) differs from the model at \(now) ms") }
    }
}

@Suite struct KeyAdmissionTests {
    @Test(arguments: 1...8 as ClosedRange<UInt64>)
    func `each use waits exactly if it does in a naive model`(seed: UInt64) throws {
        var trial = AdmissionTrial(seed: seed)
        for _ in 0..<250 {
            try trial.change()
            try trial.compareAll()
        }
        #expect(trial.answers.count == 7)
        #expect(trial.answers.values.allSatisfy { $0.count == 2 })
    }

    @Test func `a queued write keeps further readers off its keys until it has run`() {
        var admission = KeyAdmission()
        let context = ApplyContext(index: LogIndex(1), time: GroupTime(milliseconds: 1))
        let head = TransactionHead(
            id: TransactionID(process: 1, number: 1), primary: "p", deadline: .never)
        let price = KeySet(keys: [Array("price".utf8)])
        var (reader, writer) = (Transaction(), Transaction())
        reader.add([1], on: "order")
        writer.add([2], on: "price")
        admission.lockReads(price, of: reader, for: head, index: context.index, at: context.time)

        #expect(admission.admitWrites(of: .atomic(writer), at: context) == false)
        admission.releaseSharedLocks(of: head.id)
        #expect(admission.admitSharedLock(on: price, for: ["another order"]) == false)
        #expect(admission.admitWrites(of: .atomic(writer), at: context) == true)
        #expect(admission.admitSharedLock(on: price, for: ["another order"]) == true)
    }

    @Test func `a drain lasts while there are locks, and at most three seconds`() {
        var drain = MigrationDrain()
        let answers = [(true, 1_000), (true, 3_999), (true, 4_000), (true, 4_001), (false, 4_002)]
            .map { drain.putsOffMigration(hasLocks: $0, at: GroupTime(milliseconds: UInt64($1))) }
        #expect(answers == [true, true, false, true, false])
    }
}

import KraftTestKit
import Testing

@testable import KraftKeyspaces

/// Two groups on a simulated network and clock. Requests are lost, answered late or carried out after their caller has
/// given up, sessions end, keys are locked and move. Node 1 is the caller's own.
private final class World: CallNetwork, @unchecked Sendable {
    private struct Group {
        var part: KeyPart
        var epoch = Epoch.first
        var replies: [SessionTag: [UInt8]] = [:]
        var ended: Set<SessionID> = []
    }

    let requestTimeout = Duration.seconds(2)
    let table: KeyspaceTable
    let obstacleToCalls: KraftError? = nil
    let nodes: [NodeID] = [2, 3]
    private(set) var now = Instant.zero
    /// How often each command has taken effect.
    private(set) var effects: [[UInt8]: Int] = [:]
    private(set) var repetitions = 0
    var role = ReplicaRole.absent
    private var random: SeededRandom
    private var events: [(due: Instant, then: () -> Void)] = []
    private var groups: [GroupName: Group] = [:]
    private let hasBriefSessions: Bool

    init(seed: UInt64) throws {
        random = SeededRandom(seed: seed)
        hasBriefSessions = seed % 3 > 0
        table = try KeyspaceTable("sums", SimulatedNodes.division)
        for claim in table.claims { groups[claim.group] = Group(part: claim.part) }
    }

    func run() {
        while let next = events.indices.min(by: { events[$0].due < events[$1].due }) {
            let event = events.remove(at: next)
            now = event.due
            event.then()
        }
    }

    func moveKey(_ key: UInt8) {
        guard let part = KeyPart(.key, from: [key], to: [key + 1]),
            let giver = groups.first(where: { $0.value.part.contains([key]) })?.key,
            let receiver = groups.keys.first(where: { $0 != giver }),
            var from = groups[giver], var to = groups[receiver]
        else { return }
        to.replies.merge(from.replies) { mine, _ in mine }
        to.ended.formUnion(from.ended)
        let epoch = max(from.epoch, to.epoch).next
        (from.part, to.part) = (from.part.subtracting(part), to.part.union(part))
        (from.epoch, to.epoch) = (epoch, epoch)
        (groups[giver], groups[receiver]) = (from, to)
    }

    // MARK: The groups' logs

    private func apply(
        _ command: [UInt8], _ tag: SessionTag?, _ name: GroupName, _ epoch: Epoch
    ) -> Result<[UInt8], KraftError> {
        // A query.
        guard !command.isEmpty else { return .success([]) }
        if let tag {
            if random.chance(10) { groups[name]?.ended.insert(tag.session) }
            if groups[name]?.ended.contains(tag.session) == true {
                return .failure(KraftError(.sessionExpired, "ended"))
            }
            if let reply = groups[name]?.replies[tag] {
                repetitions += 1
                return .success(reply)
            }
        }
        guard groups[name]?.epoch == epoch else { return .failure(KraftError(.staleRoute, "no")) }
        #expect(groups[name]?.part.contains([command[0]]) == true)
        let reply = random.chance(100) ? table.lockedReply : command
        if reply == command { effects[command, default: 0] += 1 }
        if let tag { groups[name]?.replies[tag] = reply }
        return .success(reply)
    }

    /// Carries a request out, or doesn't, and says so or doesn't.
    private func deliver(
        _ work: @escaping () -> Result<[UInt8], KraftError>,
        then: @escaping (Result<[UInt8], KraftError>) -> Void
    ) {
        let unknown = Result<[UInt8], KraftError>.failure(KraftError(.outcomeUnknown, "lost"))
        after(.milliseconds(random.number(in: 0...20))) { [self] in
            switch random.number(in: 0...19) {
            case 0: then(.failure(KraftError(.notFound, "not here")))
            case 1: then(.failure(KraftError(.unavailable, "no leader")))
            case 2: then(unknown)
            case 3, 4:
                _ = work()
                then(unknown)
            case 5:
                after(.milliseconds(random.number(in: 0...3_000))) { _ = work() }
                then(unknown)
            default: then(work())
            }
        }
    }

    // MARK: CallNetwork

    func execute(_ job: @escaping @Sendable () -> Void) -> Bool { false }

    func after(_ pause: Duration, _ then: @escaping () -> Void) {
        events.append((now + Nanoseconds(pause), then))
    }

    func randomNumber() -> UInt64 { UInt64(random.number(in: 1...1 << 50)) }

    func replica(of group: GroupContact) -> ReplicaRole { role }

    func serve(_ call: GroupCall) {
        let attempt = call.attempt
        guard let name = attempt.contact?.name else { return }
        deliver { [self] in
            apply(attempt.payload, attempt.tag, name, attempt.epoch)
        } then: { result in
            switch result {
            case .success(let reply): reply.withUnsafeBytes { call.answered($0, at: .zero) }
            case .failure(let error): call.refused(error)
            }
        }
    }

    func ask(_ node: NodeID, _ request: KeyspaceRequest, then: @escaping (NodeAnswer) -> Void) {
        guard let name = GroupName(request.group) else { return }
        deliver { [self] in
            switch request.work {
            case .propose(let command, let session, let sequence, let epoch):
                let tag = SessionTag(session: SessionID(session), sequence: sequence)
                return apply(command, session == 0 ? nil : tag, name, Epoch(epoch))
            case .open(session: 0):
                return .success(hasBriefSessions ? [1, 0, 0, 0, 0, 0, 0, 0] : [])
            case .open, .read: return .success([])
            default:
                let claims = groups.map { Claim(group: $0, epoch: $1.epoch, part: $1.part) }
                return .success(claims.bytes)
            }
        } then: { result in
            switch result {
            case .success(let reply): then(NodeAnswer(.done(reply)))
            case .failure(let error): then(NodeAnswer(error))
            }
        }
    }
}

@Suite("Calls to groups on a simulated network")
struct CallerSearchTests {
    @Test func `a write that waits for a lock doesn't fill the log`() {
        var (pause, rest, tries) = (Backoff(), Duration.seconds(5), 0)
        while let next = pause.next(within: rest) { (rest, tries) = (rest - next, tries + 1) }
        #expect(tries < 60 && rest <= .milliseconds(100))
    }

    @Test func `a command is applied once, or refused for good, or said to be unknown`() throws {
        var counts: [KraftError.Code?: Int] = [:]
        var repetitions = 0
        for seed in UInt64(1)...30 {
            let world = try World(seed: seed)
            let caller = Caller(world)
            let keyspace = LoopKeyspace(world.table, caller)
            var random = SeededRandom(seed: seed + 1_000)
            var endings: [[UInt8]: KraftError.Code?] = [:]
            for number in UInt8(0)..<100 {
                let key: UInt8 = random.pick(97, 98, 120)
                let command = [key, number]
                world.after(.milliseconds(random.number(in: 0...30_000))) {
                    if random.chance(100) { world.moveKey(key) }
                    if random.chance(100) { world.role = random.pick(.absent, .follower, .leader) }
                    let deadline = world.now + .milliseconds(2_100)
                    let call = ClosureCall { outcome in
                        #expect(!endings.keys.contains(command), "seed \(seed)")
                        #expect(world.now < deadline, "seed \(seed)")
                        switch outcome {
                        case .success(let done):
                            #expect(Array(done.reply) == command, "seed \(seed)")
                            endings[command] = .some(nil)
                        case .failure(let error): endings[command] = error.code
                        }
                    }
                    call.isPatient = random.chance(500)
                    keyspace.propose(
                        command, on: [key], in: random.pick(.pooled, .pooledIfForwarded),
                        timeout: .seconds(2), call)
                    let read = ClosureCall { outcome in
                        guard case .failure(let error) = outcome else { return }
                        #expect(error.code == .unavailable, "seed \(seed)")
                    }
                    keyspace.read([key], .linearizable, timeout: .seconds(2), read)
                }
            }
            world.run()
            #expect(endings.count == 100, "seed \(seed)")
            for (command, code) in endings {
                let allowed = code == nil ? 1...1 : code == .outcomeUnknown ? 0...1 : 0...0
                #expect(allowed.contains(world.effects[command, default: 0]), "seed \(seed)")
                counts[code, default: 0] += 1
            }
            repetitions += world.repetitions
        }
        #expect(Set(counts.keys) == [nil, .outcomeUnknown, .unavailable], "\(counts)")
        #expect(counts[nil, default: 0] > 2_400 && repetitions > 100, "\(counts), \(repetitions)")
    }
}

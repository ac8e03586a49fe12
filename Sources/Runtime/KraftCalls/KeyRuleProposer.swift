/// Proposes a `KeyRuleEntry` when a call waits for keys, which all replicas must know. Loop-confined.
///
/// An entry that is lost costs only time.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class KeyRuleProposer: @unchecked Sendable {
    private struct Reservation {
        var group: GroupName
        var id: UInt64
        var proposed: Instant
    }

    /// How long an entry may take.
    private static let timeout = Nanoseconds.seconds(1)
    /// The least time between a query's reservations.
    private static let pause = Nanoseconds.milliseconds(200)
    /// The most reservations under way.
    private static let countLimit: Int = 4_096

    private unowned let service: GroupService
    /// Each reservation keeps its call alive, so that no other call gets the same address.
    /// Unchecked: accesses can't overlap, and each read makes one.
    @exclusivity(unchecked) private var reservations: [ObjectIdentifier: Reservation] = [:]

    init(_ service: GroupService) { self.service = service }

    private var host: any CallHost { service.host }

    /// The keys by which a query is judged; nil if borders don't count for it.
    func ownedKeys(for call: GroupCall) -> KeyPart? {
        guard !call.attempt.isForAllGroups, let group = call.attempt.contact else { return nil }
        return host.inspect { $0.queriedKeys(of: GroupSlot(rawValue: group.slot)) }
    }

    /// Keeps further transactions from locking the keys of a query that they have overtaken.
    func reserve(_ keys: KeySet, for call: GroupCall) {
        guard let group = call.attempt.contact else { return }
        let now: Instant = host.now
        let earlier: Reservation? = reservations[ObjectIdentifier(call)]
        guard
            earlier.map({ $0.proposed + Self.pause <= now })
                ?? (reservations.count < Self.countLimit)
        else { return }
        let id: UInt64 = earlier?.id ?? host.randomNumber()
        reservations[ObjectIdentifier(call)] = Reservation(group: group.name, id: id, proposed: now)
        propose(.reserve(keys, id: id), for: call.attempt)
        // The group has ended the reservation by then, if the query ends in some other way.
        host.after(milliseconds: 3_000) { [self] in
            let key = ObjectIdentifier(call)
            if reservations[key]?.proposed == now { reservations[key] = nil }
        }
    }

    /// Reserves the keys of a command that has met a lock. Its next attempt on free keys releases them.
    func reserveKeys(ofCommand call: GroupCall) {
        guard let group = call.group, let box = host.openReplica(of: group)?.box,
            box.readiness == .ready
        else { return }
        let attempt: Attempt = call.attempt
        guard box.anyWorker != nil else {
            if let entry = box.audited?.reservation(for: attempt.payload) {
                propose(entry, for: attempt)
            }
            return
        }
        host.offload(for: box, deadline: attempt.deadline) { [command = attempt.payload] in
            box.audited?.reservation(for: command)
        } then: { [self] in
            if case .success(let entry?) = $0 { propose(entry, for: attempt) }
        }
    }

    /// Ends the reservation of a query that waits no longer, if it has one.
    @inline(__always)
    func release(_ call: GroupCall) {
        guard !reservations.isEmpty,
            let ended = reservations.removeValue(forKey: ObjectIdentifier(call)),
            ended.group == call.group
        else { return }
        propose(.release(id: ended.id), for: call.attempt)
    }

    func propose(_ entry: KeyRuleEntry, for attempt: Attempt) {
        let call = ClosureCall { _ in }
        call.attempt.contact = attempt.contact
        call.attempt.epoch = attempt.epoch
        call.attempt.payload = entry.entry
        call.attempt.deadline = host.now + Self.timeout
        service.propose(call)
    }
}

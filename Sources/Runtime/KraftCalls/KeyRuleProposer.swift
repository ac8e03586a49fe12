/// Proposes a `KeyRuleEntry` when a call has found something that all replicas must know: keys that belong
/// together, or keys for which it waits. Loop-confined.
///
/// An entry that is lost costs time, or lets a split through after which the query is refused.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class KeyRuleProposer: @unchecked Sendable {
    private struct Reservation {
        var group: GroupName
        var id: UInt64
        var proposed: Instant
    }

    /// How long an entry may take. Only then is a link that has failed proposed again.
    private static let timeout = Nanoseconds.seconds(1)
    /// How long a query waits for its link, and the least time between its reservations.
    private static let pause = Nanoseconds.milliseconds(200)
    /// The most links and the most reservations under way.
    private static let countLimit: Int = 4_096

    private unowned let service: GroupService
    /// When each group's link was proposed.
    private var links: [GroupName: Instant] = [:]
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

    /// Has the group keep a query's keys together. Returns whether the query should wait for that, so
    /// that a split which follows its answer knows of the link.
    func link(_ binding: KeyBinding, for call: GroupCall) -> Bool {
        guard let group = call.group else { return false }
        let now: Instant = host.now
        if links[group] == nil, links.count < Self.countLimit {
            links[group] = now
            let forget: () -> Void = { [self] in if links[group] == now { links[group] = nil } }
            host.after(milliseconds: Duration(Self.timeout).wholeMilliseconds, forget)
            propose(.link(binding), for: call.attempt, onSuccess: forget)
        }
        guard call.attempt.consistency == .linearizable, let since = links[group] else {
            return false
        }
        return now < since + Self.pause && now + Self.timeout < call.attempt.deadline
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

    func propose(
        _ entry: KeyRuleEntry, for attempt: Attempt, onSuccess: @escaping () -> Void = {}
    ) {
        let call = ClosureCall { if case .success = $0 { onSuccess() } }
        call.attempt.contact = attempt.contact
        call.attempt.epoch = attempt.epoch
        call.attempt.payload = entry.entry
        call.attempt.deadline = host.now + Self.timeout
        service.propose(call)
    }
}

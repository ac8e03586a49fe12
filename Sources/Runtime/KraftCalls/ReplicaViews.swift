/// Opens and closes the `ReplicaView`s of one adapter (event loop). Loop-confined.
///
/// A read that had to come to the loop opens its replica's view for a second. So a replica that
/// nobody reads in this way pays nothing. While the view is open, the `MachineBox` keeps it up to date.
package final class ReplicaViews {
    private static let lifetime = Nanoseconds.seconds(1)
    /// Each turn checks this many views, and one of the others. Only these answer lease reads.
    private static let eagerLimit: Int = 32
    /// A machine that takes longer to copy gets no view.
    private static let copyTimeLimit = Nanoseconds.milliseconds(20)
    /// After a reader has forced a copy, the view stays closed for this many times as long as that took.
    private static let restFactor: UInt64 = 10

    /// The views that may hold a copy. A view only ever moves towards the front.
    /// Exclusivity is unchecked, because accesses can't overlap and each turn makes one.
    @exclusivity(unchecked) private var views: [ReplicaView] = []
    private var turnCount: Int = 0

    package init() {}

    /// Opens or renews the view of a replica that is about to answer a read.
    func open(
        for call: GroupCall, _ box: MachineBox, at slot: GroupSlot, of keyspace: HostedKeyspace,
        on host: any CallHost
    ) {
        guard box.anyWorker == nil, host.acceptsRequests, let copyTime = keyspace.copyTime(of: box),
            copyTime <= Self.copyTimeLimit, let view = call.attempt.contact?.view
        else { return }
        if view.hasCollided {
            view.hasCollided = false
            view.nextOpening = host.now + Nanoseconds(copyTime.rawValue * Self.restFactor)
        }
        let index: Int = view.listing?.index ?? views.count
        guard host.now >= view.nextOpening,
            let terms = terms(for: call, slot, mayLease: index < Self.eagerLimit, host), close(view)
        else { return }
        if view.listing == nil { views.append(view) }
        view.listing = (index, slot.rawValue, box)
        (view.terms, view.reader) = (terms, keyspace.viewReader)
        view.meter = box.meter
        box.closeView()
        box.viewedKeys = host.inspect { $0.queriedKeys(of: slot) }
        box.show(in: view, time: terms.clock.time)
        call.attempt.views?.learn(from: call)
    }

    /// Nil if a view couldn't answer reads like this one.
    private func terms(for call: GroupCall, _ slot: GroupSlot, mayLease: Bool, _ host: any CallHost)
        -> ReplicaView.Terms?
    {
        let now: Instant = host.now
        return host.inspect { engine in
            guard engine.showsState(of: slot, at: call.attempt.epoch), !engine.isReplaying(slot)
            else { return nil }
            var terms = ReplicaView.Terms()
            (terms.epoch, terms.end) = (call.attempt.epoch, now + Self.lifetime)
            terms.clock = (engine.time(of: slot, now: now), now)
            terms.freshSince = engine.freshSince(of: slot)
            let needsLease: Bool = call.attempt.consistency == .lease
            if mayLease, needsLease || now < call.attempt.contact?.view.terms.leaseEnd ?? .zero {
                terms.leaseEnd = engine.leaseEnd(of: slot, now: now) ?? .zero
            }
            return needsLease && terms.leaseEnd == .zero ? nil : terms
        }
    }

    /// Closes the views whose terms no longer hold.
    package func review(on host: any CallHost) {
        guard !views.isEmpty else { return }
        guard host.acceptsRequests else { return closeAll() }
        if views.count > Self.eagerLimit {
            turnCount += 1
            review(at: Self.eagerLimit + turnCount % (views.count - Self.eagerLimit), host)
        }
        for index in (0..<min(views.count, Self.eagerLimit)).reversed() { review(at: index, host) }
    }

    private func review(at index: Int, _ host: any CallHost) {
        // A view with a reader inside stays listed, so that its copy is dropped later.
        guard !isValid(views[index], host), close(views[index]) else { return }
        views.swapAt(index, views.count - 1)
        views[index].listing?.index = index
        views.removeLast().listing = nil
    }

    private func isValid(_ view: ReplicaView, _ host: any CallHost) -> Bool {
        let now: Instant = host.now
        guard now < view.terms.end, let slot = view.listing.map({ GroupSlot(rawValue: $0.slot) }),
            host.openReplica(at: slot)?.box.view === view
        else { return false }
        return host.inspect {
            let (actual, shown): (UInt64, UInt64) = (
                $0.time(of: slot, now: now).milliseconds, view.terms.time(at: now).milliseconds
            )
            return $0.showsState(of: slot, at: view.terms.epoch)
                && max(actual, shown) - min(actual, shown)
                    <= ReplicaView.Terms.clockErrorMilliseconds
                && (now >= view.terms.leaseEnd || $0.isCurrent(slot, until: view.terms.leaseEnd))
        }
    }

    /// Returns whether no reader is inside.
    private func close(_ view: ReplicaView) -> Bool {
        if let box = view.listing?.box as? MachineBox, box.view === view { box.closeView() }
        return view.close()
    }

    package func closeAll() {
        for view in views {
            _ = close(view)
            view.listing = nil
        }
        views = []
    }
}

/// The state machine in a `ReplicaView`.
package final class MachineCopy<Machine: Sendable>: Sendable {
    package let machine: Machine
    /// The keys by which queries are judged.
    let owned: KeyPart?

    init(_ machine: Machine, owned: KeyPart?) {
        self.machine = machine
        self.owned = owned
    }
}

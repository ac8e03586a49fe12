import RaftCore

/// A message in flight: from a group's replica, or a beat from its node.
struct Letter {
    enum Content {
        /// `memberships`: the configurations among an append's entries.
        case raft(Message, memberships: [(offset: Int, membership: Membership)])
        case beat(number: UInt64, echo: UInt64)
    }

    var from: Replica
    var to: Replica
    var content: Content

    var isVoteRequest: Bool {
        if case .raft(.vote, _) = content { true } else { false }
    }

    var hash: UInt64 {
        var encoder = StateEncoder(names: [], now: .zero)
        encode(into: &encoder)
        return encoder.hash
    }

    func encode(into encoder: inout StateEncoder) {
        encoder.put(from)
        encoder.put(to)
        switch content {
        case .raft(let message, let memberships):
            encoder.put(message)
            for (offset, membership) in memberships {
                encoder.put(UInt64(offset))
                encoder.put(membership)
            }
        case .beat(let number, let echo):
            encoder.put(UInt64(11))
            encoder.put(number)
            encoder.put(echo)
        }
    }
}

/// What can happen to one node.
enum Event: Hashable {
    /// The letter of this number arrives.
    case arrival(Int)
    case timer
    /// Its disk completes all writes.
    case written
    /// The process crashes and restarts.
    case crash
    /// It loses contact with the node of the leader that it follows.
    case suspicion
    case proposal
    case read
    case transfer(to: NodeID)
    case forcedElection
    case change
    case beat(to: NodeID)
    /// The connection to another node broke and was established again.
    case reconnection(to: NodeID)
    case timeStep
}

/// A node as in the engine: the replica of the production code, what its disk holds, and the
/// replica's owner, which does as little as possible here.
struct Node {
    struct Disk {
        var hardState = HardState()
        var log = LogTerms()
        /// Those of the log, ascending.
        var configurations: [Raft.Configuration]
    }

    private(set) var raft: Raft
    private(set) var disk: Disk
    /// Letters that wait for the disk.
    private(set) var held: [Letter] = []
    private(set) var leases: [PeerLease]
    private(set) var now = Instant(nanoseconds: 1)
    private let bounds: Bounds

    init(_ replica: Replica, _ membership: Membership, _ bounds: Bounds) {
        disk = Disk(configurations: [.init(index: .zero, membership: membership)])
        leases = Array(repeating: PeerLease(), count: bounds.replicas + 1)
        self.bounds = bounds
        raft = Node.start(replica, disk, now: now)
    }

    /// Its timers expire at once, so that the search decides when they fire.
    private static func start(_ replica: Replica, _ disk: Disk, now: Instant) -> Raft {
        var options = Raft.Options()
        options.electionTimeout = .zero
        options.electionSpread = .zero
        options.commitDelay = .zero
        options.catchUpTimeout = .zero
        return Raft(
            replica: replica, configurations: disk.configurations, hardState: disk.hardState,
            log: disk.log, options: options, seed: 0, now: now)
    }

    var isOnDisk: Bool {
        held.isEmpty && raft.durableIndex == raft.log.lastIndex && disk.hardState == raft.hardState
    }

    var holdsLease: Bool {
        // The call changes nothing, but it is `mutating`.
        var raft = raft
        return raft.isLeader
            && raft.holdsLease(now: now) { leases[Int($0.rawValue)].supportedUntil }
    }

    func encode(into encoder: inout StateEncoder) {
        encoder.put(raft, hasTimers: bounds.isConnected || bounds.budget.retries > 0)
        encoder.put(disk.hardState.term.rawValue)
        encoder.put(disk.hardState.vote)
        encoder.put(disk.log)
        for configuration in disk.configurations { encoder.put(configuration) }
        encoder.put(UInt64(held.count))
        for letter in held { letter.encode(into: &encoder) }
        guard bounds.isConnected else { return }
        let others = leases.indices.dropFirst().sorted {
            encoder.name(of: NodeID(UInt32($0))) < encoder.name(of: NodeID(UInt32($1)))
        }
        for other in others { encoder.put(leases[other]) }
    }

    // MARK: What happens

    /// Handles an event and returns the letters to send; nil if the event can't occur now.
    ///
    /// - `isCutShort`: the process crashes and restarts before the disk has written any of the
    ///   result.
    mutating func take(
        _ event: Event, _ letter: Letter? = nil, isCutShort: Bool = false
    ) -> [Letter]? {
        var letters: [Letter] = []
        var effects = RaftEffects()
        switch event {
        case .arrival:
            guard let letter else { return nil }
            receive(letter, &effects)
        case .timer where !bounds.isConnected && !raft.isLeader:
            // Without connections, nothing delays a campaign.
            raft.campaign(.vote, now: now, effects: &effects)
        case .timer:
            guard raft.nextDeadline <= now else { return nil }
            raft.tick(now: now, effects: &effects)
        case .written:
            guard !isOnDisk else { return nil }
            write(&letters)
        case .crash: crash()
        case .suspicion:
            guard raft.isLeaderSupported else { return nil }
            suspectLeader()
        case .proposal: guard raft.propose(count: 1) != nil else { return nil }
        case .read: guard raft.requestRead() != nil else { return nil }
        case .transfer(let target):
            guard !raft.isTransferring, raft.transfer(to: target, now: now, effects: &effects)
            else { return nil }
        case .forcedElection:
            guard !raft.isLeader, !isBound else { return nil }
            keepPromise()
            guard raft.forceElection(now: now, effects: &effects) else { return nil }
        case .change:
            guard let change = bounds.change,
                (try? raft.propose(change, now: now, effects: &effects)) != nil
            else { return nil }
        case .beat(let node):
            let beat = leases[Int(node.rawValue)].beat(now: now)
            letters.append(
                Letter(
                    from: raft.replica, to: Replica(node),
                    content: .beat(number: beat.number, echo: beat.echo)))
        case .reconnection(let node):
            leases[Int(node.rawValue)].disconnected()
            if raft.leader == node, !raft.isLeader { suspectLeader() }
            leases[Int(node.rawValue)].connected()
            raft.peerConnected(node)
        case .timeStep: now = now + Nanoseconds(1)
        }
        send(effects, &letters)
        endTurn(&letters)
        if isCutShort {
            guard !isOnDisk else { return nil }
            crash()
        } else if !bounds.hasSlowDisks {
            while !isOnDisk { write(&letters) }
        }
        // With nothing left to acknowledge, it makes no difference whom the replica supports.
        if !bounds.isConnected, isOnDisk { raft.leaderSuspected(now: now) }
        return letters
    }

    private mutating func crash() {
        raft = Node.start(raft.replica, disk, now: now)
        held = []
        leases = leases.map { _ in PeerLease() }
        if bounds.isConnected { raft.holdVotes(until: now + Nanoseconds(Bounds.leaseSteps)) }
    }

    /// Whether its promise to its current leader still holds.
    private var isBound: Bool {
        raft.isLeaderSupported && now < leases[Int(raft.leader.rawValue)].promisedUntil
    }

    private mutating func keepPromise() {
        guard raft.isLeaderSupported else { return }
        raft.holdVotes(until: leases[Int(raft.leader.rawValue)].promisedUntil)
    }

    private mutating func suspectLeader() {
        let promise = leases[Int(raft.leader.rawValue)].promisedUntil
        raft.leaderSuspected(now: now, promisedUntil: promise)
    }

    private mutating func receive(_ letter: Letter, _ effects: inout RaftEffects) {
        // Without connections, no promise prevents a vote.
        if !bounds.isConnected, letter.isVoteRequest { raft.leaderSuspected(now: now) }
        switch letter.content {
        case .beat(let number, let echo):
            let peer = Int(letter.from.node.rawValue)
            let promise = Nanoseconds(Bounds.leaseSteps)
            leases[peer].receive(number, promising: promise, now: now)
            leases[peer].confirm(echo, for: promise)
        case .raft(let message, let memberships):
            guard raft.replica == letter.to else { return }
            if raft.mayLeaveLeader(because: message) { keepPromise() }
            raft.step(
                from: letter.from, message, memberships: memberships, now: now, effects: &effects)
        }
    }

    /// Makes all changes durable, and sends the letters that waited for that.
    private mutating func write(_ letters: inout [Letter]) {
        disk = Disk(
            hardState: raft.hardState, log: raft.log, configurations: raft.allConfigurations)
        var effects = RaftEffects()
        raft.persisted(upTo: raft.log.lastIndex, now: now, effects: &effects)
        send(effects, &letters)
        let released = held
        held = []
        for letter in released {
            if letter.to == raft.replica {
                var effects = RaftEffects()
                receive(letter, &effects)
                send(effects, &letters)
            } else if case .raft(let message, _) = letter.content, raft.isStillTrue(message) {
                letters.append(letter)
            }
        }
        endTurn(&letters)
    }

    private mutating func endTurn(_ letters: inout [Letter]) {
        guard raft.isLeader else { return }
        var effects = RaftEffects()
        for position in raft.membership.members.indices {
            while let wanted = raft.wantedEntries(by: position) {
                raft.sendEntries(
                    to: position, count: wanted.most, byteCount: 0, effects: &effects)
            }
        }
        // The second call sends the commit index, because the commit delay is zero.
        raft.flush(now: now, effects: &effects)
        raft.flush(now: now, effects: &effects)
        send(effects, &letters)
    }

    private mutating func send(_ effects: RaftEffects, _ letters: inout [Letter]) {
        for (to, message) in effects.messages {
            var memberships: [(offset: Int, membership: Membership)] = []
            if case .append(let append) = message {
                let all = raft.allConfigurations
                for offset in 0..<append.count {
                    let index = append.previous.index + (offset + 1)
                    guard let entry = all.first(where: { $0.index == index }) else { continue }
                    memberships.append((offset, entry.membership))
                }
            }
            // Without connections, nobody waits for these messages, and another message brings the
            // term.
            if !bounds.isConnected, to != raft.replica, message.isOnlyHelpful { continue }
            let letter = Letter(
                from: raft.replica, to: to, content: .raft(message, memberships: memberships))
            let isDurable = disk.hardState == raft.hardState
            if to == raft.replica || message.mustWaitForDurability && !isDurable {
                // Without connections any letter may arrive twice anyway, so one copy is enough.
                if bounds.isConnected || !held.contains(where: { $0.hash == letter.hash }) {
                    held.append(letter)
                }
            } else {
                letters.append(letter)
            }
        }
    }
}

extension Message {
    /// Whether the message only saves time. If it is lost, the outcome is the same.
    fileprivate var isOnlyHelpful: Bool {
        switch self {
        case .resigned: true
        case .voteReply(let reply): !reply.isGranted
        case .heartbeatReply(let reply): reply.readSequence == 0
        default: false
        }
    }
}

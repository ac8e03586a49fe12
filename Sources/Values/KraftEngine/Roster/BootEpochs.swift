import RaftCore

/// The history of this node's starts on its data folder. A *boot epoch* is the time from one start
/// to the next. It has a sequence number and a random number. The history serves two purposes:
///
/// - It detects a restart on an older copy of the folder, which may have forgotten votes. Peers
///   remember both numbers and how far the log was durable, and `include` checks their memory.
/// - It keeps leases safe across restarts. A node that gets a leader's beat promises not to vote
///   against that leader for a while. After a restart it holds its votes until any such promise has
///   expired.
struct BootEpochs {
    /// What the log says about this boot epoch.
    private(set) var record: BootRecord
    /// Until this time, lease promises from earlier boot epochs may still bind this node.
    let votesHeldUntil: Instant
    /// The known boot epochs, by their numbers.
    private var known: [UInt64: NodeLists.BootEpoch] = [:]  // ordered: looked up only
    private let oldest: UInt64
    /// When this boot epoch's log is next advanced: see `Engine.writeMarker`.
    var nextMarker: Instant = .zero

    /// Begins a boot epoch.
    ///
    /// - `store`: the id by which others know the folder.
    /// - `boot`: its random number.
    /// - `founding`: how the cluster is founded, if the folder is new.
    init(
        _ recovered: RecoveredLog, store: UInt64, boot: UInt64, leaseMilliseconds: UInt32,
        founding: Founding, now: Instant
    ) {
        let lists = recovered.lists
        // Also count boot epochs whose boot record was lost.
        let bootCount = max(lists.boot?.bootCount ?? 0, lists.epochs.last?.number ?? 0)
        let promised = recovered.lists.boot?.holdMilliseconds ?? 0
        let isBootLost = recovered.isEndLost || bootCount > (lists.boot?.bootCount ?? 0)
        // The founding says how the cluster began, and converted logs have none. The configured
        // members may have changed since, so a founding counts only if the program has stated one.
        let isStated = lists.boot?.isEarly == true && !founding.settings.isEmpty
        record = BootRecord(
            store: store, bootCount: bootCount + 1 + BootEpochs.skipped(by: recovered),
            leaseMilliseconds: leaseMilliseconds,
            earlierLeaseMilliseconds: isBootLost ? max(promised, leaseMilliseconds) : promised,
            boot: boot, founding: isStated ? founding : lists.boot?.founding ?? founding)
        for bootEpoch in lists.epochs { known[bootEpoch.number] = bootEpoch }
        oldest = lists.epochs.first?.number ?? 0
        known[record.bootCount] = .init(
            number: record.bootCount, boot: boot, firstBatch: recovered.nextSequence)
        let held = max(promised, isBootLost ? record.holdMilliseconds : 0)
        votesHeldUntil = now + .milliseconds(UInt64(held))
    }

    init(
        _ recovered: RecoveredLog, of configuration: EngineConfiguration, boot: UInt64, now: Instant
    ) {
        let newStore: UInt64 = Succession(of: configuration.node, in: recovered.lists).newStore
        self.init(
            recovered, store: newStore == 0 ? recovered.store : newStore, boot: boot,
            leaseMilliseconds: configuration.leaseMilliseconds, founding: configuration.founding,
            now: now)
    }

    /// How many sequence numbers to skip. If the end of the log is lost, boot epochs that peers
    /// remember may be lost with it, and their numbers must not be used again. So this skips more
    /// numbers than any node has boot epochs. It skips more after each loss, because the log always
    /// continues in a later segment. The node needn't know the lost boot epochs: all its groups are
    /// damaged, so nothing that it still holds counts.
    static func skipped(by recovered: RecoveredLog) -> UInt64 {
        recovered.isEndLost ? recovered.end.segment << 20 : 0
    }

    /// The random number of this boot epoch.
    var boot: UInt64 { record.boot }
    var current: NodeLists.BootEpoch { .init(number: record.bootCount, boot: record.boot) }

    /// The newest boot epochs, ascending.
    var newest: [NodeLists.BootEpoch] {
        known.values.sorted { $0.number < $1.number }.suffix(NodeLists.epochLimit)
    }

    /// Whether this node can be the one that another node remembers. If not, this node runs on an
    /// older copy of its folder: it doesn't know the boot epochs after the copy was made, has had
    /// different ones, or has continued a boot epoch's log before its end.
    func include(_ remembered: PeerIdentity) -> Bool {
        guard remembered.store == record.store, remembered.bootCount >= max(1, oldest) else {
            return true
        }
        // Earlier boot epochs that are missing were lost by damage.
        guard let bootEpoch = known[remembered.bootCount] else {
            return remembered.bootCount < record.bootCount
        }
        let next = known[bootEpoch.number + 1]?.firstBatch ?? .max
        return bootEpoch.boot == remembered.boot && remembered.durable < next
    }

    /// Whether another node has heard one of this folder's own boot epochs go on beyond what the
    /// folder holds. That can't be said of an original, so it proves that this folder is a copy.
    func isCutShort(_ remembered: PeerIdentity) -> Bool {
        !include(remembered) && known[remembered.bootCount]?.boot == remembered.boot
    }

    /// From now on, others know the folder by this id.
    mutating func rename(to store: UInt64) { record.store = store }

    /// Records the founding that a node has learnt from another one after joining.
    mutating func learn(_ founding: Founding) { record.founding = founding }

    // MARK: Promises

    /// When all promises of earlier boot epochs have expired.
    var promiseDeadline: Instant {
        let isLonger = record.earlierLeaseMilliseconds > record.leaseMilliseconds
        return isLonger ? votesHeldUntil : .never
    }

    /// Forgets the promises of earlier boot epochs once they have expired. Returns whether `record`
    /// has changed.
    mutating func forgetEarlierPromises(now: Instant) -> Bool {
        guard now >= promiseDeadline else { return false }
        record.earlierLeaseMilliseconds = 0
        return true
    }
}

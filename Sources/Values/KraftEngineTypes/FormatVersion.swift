/// A version of everything that nodes store and send each other.
///
/// A cluster uses a format only when all its nodes can read it, so they can be upgraded one at a
/// time. See `docs/upgrading.md`.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let status = await kraft.status()
/// if status.format < .newest { print("not upgraded yet:", status.lagging) }
/// ```
public struct FormatVersion: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The format's number. Later formats have higher ones.
    public let rawValue: UInt16

    /// The format with this number, whether or not this version of Kraft knows it.
    @inlinable public init(_ rawValue: UInt16) { self.rawValue = rawValue }

    /// The newest format that this version of Kraft reads and writes.
    @inlinable public static var newest: FormatVersion { FormatVersion(8) }
    /// The oldest format in which a node of this version runs. It raises an older data folder to this
    /// format, and refuses nodes that can't use it.
    @inlinable public static var oldest: FormatVersion { FormatVersion(8) }
    /// A later format in which nothing differs. Only simulations use it, to rehearse an upgrade.
    package static let rehearsal = FormatVersion(0x7FFF)

    /// Whether this version of Kraft can decode data of this format.
    package var isKnown: Bool { self >= .early && self <= .newest || self == .rehearsal }

    /// The first format in which nodes remember how far each other's logs are durable.
    @inlinable package static var withDurableBatches: FormatVersion { FormatVersion(4) }
    /// The first format in which heartbeats tell how full a node's memory is, and keys can be
    /// evicted.
    @inlinable package static var withMemoryLevels: FormatVersion { FormatVersion(4) }
    /// The first format in which a leader evicts keys, and replicas tell it which keys were read.
    @inlinable package static var withEviction: FormatVersion { FormatVersion(4) }
    /// The first format with the store's later commands: locks, and all conditions of HTTP and
    /// Redis.
    @inlinable package static var withStoreEdits: FormatVersion { FormatVersion(4) }
    /// The first format in which nodes pass a keyspace's calls on over their own connections.
    @inlinable package static var withPeerCalls: FormatVersion { FormatVersion(4) }
    /// The first format in which a group can get the name of a removed one, with a higher epoch.
    @inlinable package static var withReusedNames: FormatVersion { FormatVersion(4) }
    /// The first format in which the directory creates and deletes groups and keyspaces.
    @inlinable package static var withCreationPlans: FormatVersion { FormatVersion(4) }
    /// The first format with `DirectoryCommand.publishKeepingPins`.
    @inlinable package static var withKeptPins: FormatVersion { FormatVersion(4) }
    /// The first format in which a node's report has a profile: what it serves, and its spare
    /// memory.
    @inlinable package static var withNodeProfiles: FormatVersion { FormatVersion(4) }
    /// The first format in which a node may dial the peers that usually dial it.
    @inlinable package static var withPeerDialing: FormatVersion { FormatVersion(4) }

    /// The first format with `GroupRules`, with `RangeOrder.reassign`, and with snapshots of a
    /// group whose last split isn't over.
    @inlinable package static var withGroupRules: FormatVersion { FormatVersion(5) }
    /// The first format in which a group takes up to `Parcel.sizeLimitBytes` at once, from another
    /// group or from a backup.
    @inlinable package static var withLargeParts: FormatVersion { FormatVersion(5) }
    /// The first format in which a key stays a lock however it is replaced.
    @inlinable package static var withLastingLocks: FormatVersion { FormatVersion(5) }
    /// The first format in which reads between a pipeline's writes go into their log entry.
    @inlinable package static var withLoggedReads: FormatVersion { FormatVersion(5) }
    /// The first format in which a hello says whether its sender has users' data.
    @inlinable package static var withDataPresence: FormatVersion { FormatVersion(5) }

    /// The first format with `DiskReport`, in which nodes relay calls around a broken link, and in
    /// which a replica that is cut off refuses calls.
    @inlinable package static var withSteadyFaults: FormatVersion { FormatVersion(5) }

    /// The first format in which groups with learners or witnesses are split, and placement manages
    /// read replicas and witnesses.
    @inlinable package static var withReplicaRoles: FormatVersion { FormatVersion(5) }
    /// The first format in which a keyspace places its keys by a `KeyFunction`.
    @inlinable package static var withKeyFunctions: FormatVersion { FormatVersion(5) }
    /// The first format in which a rebalancing has limits of its own.
    @inlinable package static var withRebalanceLimits: FormatVersion { FormatVersion(5) }
    /// The first format with feeds of changes, and with the keyspace of locks.
    @inlinable package static var withCoordination: FormatVersion { FormatVersion(5) }
    /// The first format in which SQL state machines migrate, and take part in transactions.
    @inlinable package static var withRelationalMachines: FormatVersion { FormatVersion(5) }

    /// The first format in which every state machine migrates, states say which type of values they
    /// hold, and commands may write only keys that their group owns and no transaction has locked.
    @inlinable package static var withProgramVersions: FormatVersion { FormatVersion(6) }

    /// The first format in which a hello has `isCopy` and `isMisremembered`.
    @inlinable package static var withCopyFlags: FormatVersion { FormatVersion(6) }
    /// The first format in which a feed's cursor has a mark of each group's history.
    @inlinable package static var withHistoryMarks: FormatVersion { FormatVersion(6) }

    /// The first format in which commands, deadlines and queries are judged by all keys that they
    /// touch, and in which queries link and reserve keys.
    @inlinable package static var withFootprints: FormatVersion { FormatVersion(7) }
    /// The first format in which nodes report their peers' outages and their replicas' load, the
    /// directory can be rebuilt, and the keys of a prefix can be discarded.
    @inlinable package static var withNodeHistories: FormatVersion { FormatVersion(7) }
    /// The first format in which a refusal has the value that `apply` has thrown.
    @inlinable package static var withTypedRefusals: FormatVersion { FormatVersion(7) }
    /// The first format in which transactions have reads.
    @inlinable package static var withTransactionReads: FormatVersion { FormatVersion(7) }
    /// The first format in which nodes report only what has changed, and the directory applies batches of commands.
    @inlinable package static var withReportedChanges: FormatVersion { FormatVersion(7) }

    /// The first format in which the directory's table shows a deletion from its beginning.
    @inlinable package static var withVisibleDeletions: FormatVersion { FormatVersion(8) }
    /// The first format in which a keyspace has a `PartitionKey`.
    @inlinable package static var withPartitionKeys: FormatVersion { FormatVersion(8) }
    /// The first format in which a closure's coordinator repeats its queries, and readers share their keys.
    @inlinable package static var withReadChecks: FormatVersion { FormatVersion(8) }
    /// The first format in which a checkpoint says that its replica's program lets records expire.
    @inlinable package static var withExpiryMarks: FormatVersion { FormatVersion(8) }
    /// A run of commands without a session is forwarded as a whole.
    @inlinable package static var withPlainRuns: FormatVersion { FormatVersion(8) }
    /// A follower's request for a read index names its term.
    @inlinable package static var withFollowerReads: FormatVersion { FormatVersion(8) }
    /// The first format in which a cluster forgets old hand-overs, nodes and groups: see `Retention`.
    @inlinable package static var withRetention: FormatVersion { FormatVersion(8) }
    /// The first format in which the directory founds a keyspace on the nodes that have its family.
    @inlinable package static var withFamilies: FormatVersion { FormatVersion(8) }
    /// The first format in which named times follow the wall clocks, and durations outlast their jumps.
    @inlinable package static var withNamedTimes: FormatVersion { FormatVersion(8) }

    @inlinable public static func < (a: FormatVersion, b: FormatVersion) -> Bool {
        a.rawValue < b.rawValue
    }

    public var description: String { "\(rawValue)" }
}

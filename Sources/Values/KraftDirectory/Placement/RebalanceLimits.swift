import KraftMachines

/// How fast one run of `KraftCluster.rebalance(limits:timeout:)` may change the cluster. While that
/// run lasts, each limit that is set replaces the setting of the same name in `PlacementPolicy`.
public struct RebalanceLimits: Hashable, Sendable {
    /// The most migrations that a node takes part in at once: 1 to 64.
    public var migrationsAtOnce: Int?
    /// The rate at which each node sends data to migrating replicas: at least 1 MiB a second.
    public var migrationBytesPerSecond: UInt64?
    /// How many leaderships a node hands over at once.
    public var transfersAtOnce: Int?

    /// Creates limits. Nil leaves a limit to the policy.
    public init(
        migrationsAtOnce: Int? = nil, migrationBytesPerSecond: UInt64? = nil,
        transfersAtOnce: Int? = nil
    ) {
        (self.migrationsAtOnce, self.transfersAtOnce) = (migrationsAtOnce, transfersAtOnce)
        self.migrationBytesPerSecond = migrationBytesPerSecond
    }

    /// A message about the first invalid limit; nil if all are valid.
    package var fault: String? {
        if migrationBytesPerSecond ?? .max < PlacementPolicy.leastMigrationBytesPerSecond {
            return PlacementPolicy.migrationRateFault
        }
        return policy.inForce.fault
    }

    /// The command that begins a rebalancing with these limits. `DirectoryCommand` can't gain a
    /// case, because programs switch over it exhaustively.
    package var command: DirectoryCommand { .setPolicy(policy) }

    private var policy: PlacementPolicy {
        var policy = PlacementPolicy()
        policy.rebalanceLimits = self
        return policy
    }

    /// Writes each limit as a number, with 0 for nil. The limits must be valid.
    func encode(into writer: inout ByteWriter) {
        writer.write(compact: migrationsAtOnce ?? 0)
        writer.write(compact: migrationBytesPerSecond ?? 0)
        writer.write(compact: transfersAtOnce ?? 0)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        func limit() throws(ByteReader.Malformed) -> UInt64? {
            let number: UInt64 = try reader.readCompact()
            return number == 0 ? nil : number
        }
        self.init(
            migrationsAtOnce: try limit().map { Int(clamping: $0) },
            migrationBytesPerSecond: try limit(),
            transfersAtOnce: try limit().map { Int(clamping: $0) })
        guard fault == nil else { throw ByteReader.Malformed() }
    }
}

extension PlacementPolicy {
    /// The policy with the limits of the running rebalancing, if there is one.
    var inForce: PlacementPolicy {
        guard let limits = rebalanceLimits else { return self }
        var policy: PlacementPolicy = self
        policy.migrationsAtOnce = limits.migrationsAtOnce ?? migrationsAtOnce
        policy.migrationBytesPerSecond = limits.migrationBytesPerSecond ?? migrationBytesPerSecond
        policy.transfersAtOnce = limits.transfersAtOnce ?? transfersAtOnce
        return policy
    }

    /// The policy as it was set.
    package var withoutRebalanceLimits: PlacementPolicy { with(nil) }

    func with(_ limits: RebalanceLimits?) -> PlacementPolicy {
        var policy: PlacementPolicy = self
        policy.rebalanceLimits = limits
        return policy
    }
}

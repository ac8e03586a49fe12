import KraftDirectory

/// The keys that `isolate` and `discard` are about: all keys with a prefix, or exactly one partition.
///
/// Under a partition key, both `acme` and `acme/` name a partition, and only the data shows which one has the
/// tenant's keys. So a tenant also knows where its keys would be if its name were misspelled.
struct Tenant: Sendable {
    let groupName: GroupName
    let keysWithPrefix: KeyPart
    private(set) var part: KeyPart
    /// Nil unless the keyspace has a partition key.
    private(set) var partition: KeyPartition?
    private var partitionKey: PartitionKey = .undeclared
    private let prefix: [UInt8]
    private let keyspace: String

    init(_ prefix: String, in keyspace: String) throws(KraftError) {
        let isolated: (name: GroupName, part: KeyPart) = try GroupName.isolating(
            prefix, in: keyspace)
        groupName = isolated.name
        keysWithPrefix = isolated.part
        part = isolated.part
        self.prefix = Array(prefix.utf8)
        self.keyspace = keyspace
    }

    var isOneKey: Bool { partition?.isPrefix == false }

    /// Makes the tenant one partition, if a partition key is declared. Throws `badRequest` for a part of one.
    mutating func narrow(to partitionKey: PartitionKey) throws(KraftError) {
        guard partitionKey.isDeclared, !partitionKey.isWholeKeyspace else { return }
        let partition: KeyPartition = partitionKey.partition(of: prefix)
        guard partition.key == prefix else {
            throw KraftError(
                .badRequest,
                "prefix: \(Tenant.quoted(prefix)) is only a part of a partition of \(keyspace), which is "
                    + "never divided: give \(partition) for all of it")
        }
        guard let part = KeyPart(.key, from: partition.key, to: partition.end) else {
            throw KraftError(.badRequest, "prefix: 1 to \(RoutingLimits.borderBytes - 1) bytes")
        }
        self.part = part
        self.partition = partition
        self.partitionKey = partitionKey
    }

    // MARK: Groups

    /// The groups that go with the tenant; empty unless it is isolated. The first one proves that it is,
    /// so it must go last. That group may have other keys too, after a merge into it.
    ///
    /// - Parameter reach: The keys that a group of the tenant may have.
    /// - Parameter router: The keyspace's first router, which may have given the tenant a group.
    func groups(among claims: [Claim], within reach: KeyPart, router: Router) -> [Claim] {
        let owners: [Claim] = claims.owners(of: part)
        let inner: [Claim] = owners.filter { $0.part.isSubset(of: reach) }
        guard
            let main = claims.first(where: { $0.group == groupName })
                ?? owners.first(where: { [given = group(in: router, reach)] in $0.group == given })
        else { return inner.count == owners.count ? inner : [] }
        return owners.isEmpty ? [] : [main] + inner.filter { $0.group != main.group }
    }

    /// The group with the tenant's first key, if the router gives the tenant groups of its own.
    private func group(in router: Router, _ reach: KeyPart) -> GroupName? {
        let owners: [Claim] = router.parts.map {
            Claim(group: $0.group, epoch: .first, part: $0.part)
        }
        .owners(of: part)
        guard owners.allSatisfy({ $0.part.isSubset(of: reach) }) else { return nil }
        return owners.first { $0.part.contains(position: prefix) }?.group
    }

    // MARK: Misspellings

    private var separators: [[UInt8]] {
        (partitionKey.separator.isEmpty ? [] : [partitionKey.separator])
            + ["/", ":"].map { Array($0.utf8) }.filter { $0 != partitionKey.separator }
    }

    /// The prefix without a separator at its end.
    private var stem: [UInt8] {
        let last: [UInt8]? = separators.first { prefix.reversed().starts(with: $0.reversed()) }
        return prefix.dropLast(last?.count ?? 0)
    }

    /// The keys of the partitions whose names differ from the tenant's only in a last separator, or go on after one.
    var lookAlikes: [KeyInterval] {
        (stem == prefix ? [] : [KeyInterval(key: stem)])
            + separators.map { KeyInterval(prefix: stem + $0) }
    }

    /// Why the tenant's name must be a mistake, given that it has no keys; nil if it may be right.
    ///
    /// - Parameter other: A key among the `lookAlikes`, if there is one.
    func misspelling(of other: [UInt8]?) -> KraftError? {
        let advice: String
        if let other {
            advice = "give the key of one partition, such as \(partitionKey.partition(of: other))"
        } else if isOneKey, stem != prefix {
            var example: [UInt8] =
                partitionKey.separator.isEmpty ? stem : stem + partitionKey.separator
            while !partitionKey.separator.isEmpty, !partitionKey.partition(of: example).isPrefix {
                example += Array("…".utf8) + partitionKey.separator
            }
            advice = "give the key of one partition, such as \(Tenant.quoted(example))"
        } else {
            return nil
        }
        return KraftError(
            .badRequest,
            "prefix: \(keyspace) has the partition key \(partitionKey), so \(Tenant.quoted(prefix)) is "
                + (isOneKey ? "a single key, which doesn't exist" : "a partition without keys")
                + ": \(advice)")
    }

    private static func quoted(_ key: [UInt8]) -> String {
        PartitionKey.wholeKey.partition(of: key).description
    }
}

extension KraftCluster {
    /// Throws `badRequest` if the tenant's partition is empty, and seems to be misspelled. Returns whether it has keys.
    ///
    /// - Parameter claims: Those of all groups of a keyspace that keeps its keys in order.
    @discardableResult
    func checkSpelling(
        of tenant: Tenant, _ claims: [Claim], until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Bool {
        guard let partition = tenant.partition else { return true }
        let own = KeyInterval(start: partition.key, end: partition.end)
        guard try await firstKey(in: [own], claims, deadline) == nil else { return true }
        let other: [UInt8]? = try await firstKey(in: tenant.lookAlikes, claims, deadline)
        if let error = tenant.misspelling(of: other) { throw error }
        return false
    }

    private func firstKey(
        in intervals: [KeyInterval], _ claims: [Claim], _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8]? {
        for interval in intervals {
            guard let part = KeyPart(.key, from: interval.start, to: interval.end) else { continue }
            for owner in claims.owners(of: part) {
                let key: [UInt8]?
                do throws(KraftError) {
                    key = try await attempt(
                        .firstKey(Coded(interval), group: owner.group.string), .holder(owner.group),
                        self.deadline(attemptTimeout(deadline)))
                } catch {
                    // The group may have been merged away since the claims were read.
                    throw [.notFound, .staleRoute].contains(error.code)
                        ? error.with(code: .unavailable) : error
                }
                if let key { return key }
            }
        }
        return nil
    }
}

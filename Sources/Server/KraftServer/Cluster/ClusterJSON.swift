import KraftBodies
import KraftDirectory
import KraftMultiRaft

// Converts the values of `KraftCluster` to the JSON that the HTTP routes return: plans (changes
// that take several steps), migrations of replicas, health, and the placement policy.

extension ClusterPlan.ID {
    var json: JSON { .string(description) }
}

extension ClusterPlan.Status {
    var json: JSON {
        var info = PlanInfo()
        (info.id, info.kind, info.group) = (id.description, kind, group)
        info.keyspace = keyspace
        (info.step, info.percent, info.state) = (step, percent, state.rawValue)
        (info.bytesMoved, info.bytesTotal) = (bytesMoved, bytesTotal)
        (info.waitsFor, info.error) = (waitsFor, error)
        (info.begunUnixMs, info.endedUnixMs) = (begunUnixMilliseconds, endedUnixMilliseconds)
        return info.json
    }
}

extension KraftCluster.Migration {
    var json: JSON {
        [
            "id": plan?.json ?? .string(group), "group": .string(group), "kind": "replica",
            "from": .node(from), "to": .node(to), "phase": .string(phase),
            "percent": percent.map { .integer(Int64($0)) } ?? .null,
            "bytes_moved": .unsigned(bytesMoved), "bytes_total": .unsigned(bytesTotal),
            "rate_bytes_s": bytesPerSecond.map { .unsigned($0) } ?? .null,
        ]
    }
}

extension ClusterHealth {
    var json: JSON {
        var info = HealthInfo()
        (info.status, info.reasons, info.warnings) = (verdict.rawValue, reasons, warnings)
        (info.groups.total, info.groups.healthy, info.groups.leading) = (total, healthy, leading)
        (info.groups.lagging, info.groups.leaderless) = (lagging, leaderless)
        (info.groups.incomplete, info.incompleteSinceUnixMs) = (
            incomplete, incompleteSinceUnixMilliseconds
        )
        return info.json
    }
}

extension PlacementPolicy {
    /// The settings that an operator may change. The policy's other settings keep their defaults.
    var json: JSON {
        var body = PolicyRequest()
        (body.balancing, body.dividing) = (isBalancing, isDividing)
        body.replaceAfterMs = replaceAfter.rawValue / 1_000_000
        body.replaceInMaintenanceAfterMs = replaceInMaintenanceAfter.rawValue / 1_000_000
        body.mergeAfterMs = mergeAfter.rawValue / 1_000_000
        body.migrationsAtOnce = UInt64(clamping: migrationsAtOnce)
        (body.migrationBytesPerSecond, body.splitSizeBytes) = (
            migrationBytesPerSecond, splitSizeBytes
        )
        (body.splitLoadPercent, body.leastSplitLoad) = (splitLoadPercent, leastSplitLoad)
        var weights = PolicyRequest.LeaderWeights()
        (weights.datacenter, weights.load) = (leaderWeights.datacenter, leaderWeights.load)
        (weights.role, weights.threshold) = (leaderWeights.role, leaderWeights.threshold)
        body.leaderWeights = weights
        return body.json
    }

    /// Updates the settings that a request's JSON body names, and keeps the others. Throws
    /// `bad_request` for a value out of range.
    mutating func take(_ body: [UInt8]) throws(HTTPFault) {
        func limited(_ value: UInt64?, _ field: String, _ limit: UInt64 = .max >> 1)
            throws(HTTPFault) -> UInt64?
        {
            guard value ?? 0 <= limit else { throw .badRequest("\(field): at most \(limit)") }
            return value
        }
        func time(_ value: UInt64?, _ field: String) throws(HTTPFault) -> Nanoseconds? {
            // At most one year.
            try limited(value, field, 365 * 86_400_000).map { .milliseconds($0) }
        }
        let new = try PolicyRequest(body)
        (isBalancing, isDividing) = (new.balancing ?? isBalancing, new.dividing ?? isDividing)
        replaceAfter = try time(new.replaceAfterMs, "replace_after_ms") ?? replaceAfter
        replaceInMaintenanceAfter =
            try time(new.replaceInMaintenanceAfterMs, "replace_in_maintenance_after_ms")
            ?? replaceInMaintenanceAfter
        mergeAfter = try time(new.mergeAfterMs, "merge_after_ms") ?? mergeAfter
        migrationsAtOnce = new.migrationsAtOnce.map { Int(clamping: $0) } ?? migrationsAtOnce
        if let rate = try limited(new.migrationBytesPerSecond, "migration_bytes_per_second") {
            guard rate >= PlacementPolicy.leastMigrationBytesPerSecond else {
                throw .badRequest(PlacementPolicy.migrationRateFault)
            }
            migrationBytesPerSecond = rate
        }
        splitSizeBytes = try limited(new.splitSizeBytes, "split_size_bytes") ?? splitSizeBytes
        splitLoadPercent =
            try limited(new.splitLoadPercent, "split_load_percent") ?? splitLoadPercent
        leastSplitLoad = try limited(new.leastSplitLoad, "least_split_load") ?? leastSplitLoad
        if let weights = new.leaderWeights {
            leaderWeights.datacenter = weights.datacenter ?? leaderWeights.datacenter
            leaderWeights.load = weights.load ?? leaderWeights.load
            leaderWeights.role = weights.role ?? leaderWeights.role
            leaderWeights.threshold = weights.threshold ?? leaderWeights.threshold
        }
        if let fault { throw .badRequest(fault) }
    }
}

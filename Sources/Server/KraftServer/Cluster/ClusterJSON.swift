import KraftDirectory
import KraftMultiRaft

extension ClusterPlan.ID {
    var json: JSON { .string(description) }
}

extension ClusterPlan.Status {
    var json: JSON {
        let optional: KeyValuePairs<String, JSON?> = [
            "id": id.json, "kind": .string(kind), "group": group.map(JSON.string) ?? JSON.null,
            "step": .string(step), "percent": percent.map { JSON.integer(Int64($0)) } ?? JSON.null,
            "bytes_moved": bytesMoved.map(JSON.unsigned),
            "bytes_total": bytesTotal.map(JSON.unsigned),
            "state": .string(state.rawValue), "waits_for": waitsFor.map(JSON.string),
            "error": error.map(JSON.string),
        ]
        return .object(
            optional.compactMap { name, value in value.map { .init(name: name, value: $0) } })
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
        [
            "status": .string(verdict.rawValue),
            "groups": [
                "total": .integer(Int64(total)),
                "healthy": .integer(Int64(healthy)),
                "leading": .integer(Int64(leading)),
                "lagging": .integer(Int64(lagging)),
                "leaderless": .integer(Int64(leaderless)),
                "incomplete": .integer(Int64(incomplete)),
            ],
            "incomplete_since_unix_ms": incompleteSinceUnixMilliseconds.map(JSON.unsigned) ?? .null,
            "reasons": .array(reasons.map(JSON.string)),
        ]
    }
}

extension PlacementPolicy {
    /// What people may set. The rest has good defaults.
    var json: JSON {
        [
            "balancing": .bool(isBalancing),
            "replace_after_ms": .unsigned(replaceAfter.rawValue / 1_000_000),
            "replace_in_maintenance_after_ms": .unsigned(
                replaceInMaintenanceAfter.rawValue / 1_000_000),
            "migrations_at_once": .integer(Int64(migrationsAtOnce)),
            "migration_bytes_per_second": .unsigned(migrationBytesPerSecond),
            "dividing": .bool(isDividing),
            "split_size_bytes": .unsigned(splitSizeBytes),
            "split_load_percent": .unsigned(splitLoadPercent),
            "least_split_load": .unsigned(leastSplitLoad),
            "merge_after_ms": .unsigned(mergeAfter.rawValue / 1_000_000),
        ]
    }

    /// Takes over the fields of a request.
    mutating func take(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(
            body,
            known: [
                "balancing", "replace_after_ms", "replace_in_maintenance_after_ms",
                "migrations_at_once", "migration_bytes_per_second", "dividing", "split_size_bytes",
                "split_load_percent", "least_split_load", "merge_after_ms",
            ])
        if let isBalancing = try fields.flag("balancing") { self.isBalancing = isBalancing }
        if let time = try fields.milliseconds("replace_after_ms") { replaceAfter = time }
        if let time = try fields.milliseconds("replace_in_maintenance_after_ms") {
            replaceInMaintenanceAfter = time
        }
        if let count = try fields.count("migrations_at_once") { migrationsAtOnce = count }
        if let rate = try fields.count("migration_bytes_per_second") {
            migrationBytesPerSecond = UInt64(rate)
            guard migrationBytesPerSecond >= PlacementPolicy.leastMigrationBytesPerSecond else {
                throw .badRequest(PlacementPolicy.migrationRateFault)
            }
        }
        if let isDividing = try fields.flag("dividing") { self.isDividing = isDividing }
        if let size = try fields.count("split_size_bytes") { splitSizeBytes = UInt64(size) }
        if let share = try fields.count("split_load_percent") { splitLoadPercent = UInt64(share) }
        if let load = try fields.count("least_split_load") { leastSplitLoad = UInt64(load) }
        if let time = try fields.milliseconds("merge_after_ms") { mergeAfter = time }
        if let fault { throw .badRequest(fault) }
    }
}

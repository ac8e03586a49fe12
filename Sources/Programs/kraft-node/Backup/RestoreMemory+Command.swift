import KraftBodies
import KraftMultiRaft
import KraftServer
import KraftSettings

/// The checks of memory that `kraft-node restore` makes before it changes anything.
extension RestoreMemory {
    /// Asks for the nodes' limits, and throws `tooLarge` unless they have room.
    ///
    /// - Parameter others: The services' data. Their groups may not exist yet.
    /// - Parameter countsPresentData: True if the backup adds to the data that the nodes have, which
    ///   then counts against their limits. False if that data may be a part of the backup already.
    mutating func check(
        in cluster: ClusterClient, beside others: CompanionRestore?, countsPresentData: Bool = false
    ) async throws {
        var entry: NodeClient = cluster.entry
        entry.isQuiet = true
        guard let answer = try? await entry.send(.get, "/v1/overview"),
            case .array(let nodes)? = (try? JSON(parsing: answer.body))?["nodes"]
        else {
            return complain("warning: the nodes don't say whether the backup fits their memory")
        }
        for node in nodes where node["state"] != "left" {
            func number(_ name: String) -> Int? { node[name].flatMap { Int($0.text) } }
            setLimit(
                number("data_limit_bytes"), used: countsPresentData ? number("data_bytes") : 0,
                of: NodeID(UInt32(clamping: number("id") ?? 0)))
        }
        let copies: [Int] = await cluster.groups().map { $0.replicas.count { $0.kind == "voter" } }
        try check(unplacedBytes: others?.memoryBytes ?? 0, copies: max(1, copies.min() ?? 1))
    }

    /// Checks the memory of this command's own process. Throws `tooLarge` if the part of the backup that
    /// it reads at once can't fit, and warns if that part may not fit.
    static func checkOwn(forBackup path: String, readsOneGroup: Bool) throws(KraftError) {
        let manifest: BackupManifest = try BackupFolder(path).manifest()
        // A damaged manifest is reported when its keyspace is read.
        let companions: [BackupManifest] = (manifest.companions ?? []).compactMap {
            try? BackupFolder("\(path)/\($0)").manifest()
        }
        let largestMiB: UInt64 =
            ([manifest] + companions).flatMap(\.groups).map { $0.bytes >> 20 }.max() ?? 0
        let batchMiB: UInt64 =
            min(
                manifest.groups.reduce(0) { $0 &+ $1.bytes }, batchSizeBytes) >> 20
        let leastMiB: UInt64 = max(2 * largestMiB, readsOneGroup ? 0 : batchMiB)
        // The automatic limit is 80 % of the memory, and this process may use all of it.
        let limitMiB = UInt64(MemorySettings.automaticLimitBytes / 4 * 5) >> 20
        guard 2 * leastMiB > limitMiB else { return }
        let text: String =
            "this command needs \(leastMiB) to \(2 * leastMiB) MiB of memory for the backup, and may use \(limitMiB) MiB"
        guard leastMiB > limitMiB else { return complain("warning: \(text)") }
        throw KraftError(.tooLarge, "\(text): run it where it has more")
    }
}

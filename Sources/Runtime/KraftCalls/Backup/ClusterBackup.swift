/// Takes a consistent backup of all groups of some keyspaces, and writes one file for each group.
///
/// The backup is a *cut*: the states of all groups at one moment. It takes four steps:
///
/// 1. Look: check that every key has a group with a leader.
/// 2. Pause: all leaders hold back proposals, let transactions end, and report a *mark* for each
///    group: its term, its epoch and how many commands it has applied.
/// 3. Freeze: each leader keeps its groups' states if they still match the marks, and resumes
///    writes.
/// 4. Read: download the frozen states in chunks, and then release them.
///
/// A transient failure starts the backup over. See docs/decisions/0040-backups.md.
package struct ClusterBackup: Sendable {
    /// How long to look for a moment at which all groups have leaders and pause together.
    private static let searchLimit = Duration.seconds(30)
    /// How often to begin again because a node was lost while its groups were read.
    private static let attemptLimit = 5
    private static let groupsAtOnce = 8

    /// The groups of one keyspace, and the folder for their files, which exists and is empty.
    package typealias Part = (nodes: any BackupNodes, folder: any BackupDestination)

    private let parts: [Part]
    private let timeout: Duration

    /// - Parameter timeout: The timeout of each request.
    package init(_ parts: [Part], timeout: Duration) {
        (self.parts, self.timeout) = (parts, timeout)
    }

    /// Takes the backup. Returns a description of each part's files, sorted by group. After an
    /// error, no files remain.
    package func run() async throws(KraftError) -> [[BackupFacts]] {
        var attempts = 0
        while true {
            attempts += 1
            let (cut, groups) = try await findCut()
            let result = await outcome { () async throws(KraftError) in
                try await each { partIndex, part throws(KraftError) in
                    try await groups[partIndex].map(atOnce: ClusterBackup.groupsAtOnce) {
                        group throws(KraftError) in try await download(group, of: cut, part)
                    }
                }
            }
            await end(cut, on: groups.map(ClusterBackup.leaders))
            do throws(KraftError) { return try result.get() } catch {
                for (_, folder) in parts {
                    try await BackupQueue.run {
                        Result { () throws(KraftError) in try folder.empty() }
                    }.get()
                }
                guard error.allowsBackupRetry, attempts < ClusterBackup.attemptLimit else {
                    throw error
                }
            }
        }
    }

    /// Runs `body` for all parts concurrently, with each part's index.
    private func each<Value: Sendable>(
        _ body: @escaping @Sendable (Int, Part) async throws(KraftError) -> Value
    ) async throws(KraftError) -> [Value] {
        try await Array(parts.indices).map(atOnce: parts.count) { partIndex throws(KraftError) in
            try await body(partIndex, parts[partIndex])
        }
    }

    private static func leaders(of groups: [LedGroup]) -> [NodeID] {
        Set(groups.map(\.leader)).sorted()
    }

    /// Steps 1 to 3, with retries. Returns the cut's id, and the groups of each part.
    private func findCut() async throws(KraftError) -> (UInt64, [[LedGroup]]) {
        let deadline = Environment.now + min(timeout, ClusterBackup.searchLimit)
        var pause = Duration.seconds(1)
        return try await Backoff().retry(until: deadline) { () async throws(KraftError) in
            let began = Environment.now
            do throws(KraftError) {
                // Look first, so that writes aren't paused for a cut that must fail or a node that
                // doesn't answer.
                let groups = try await each { _, part throws(KraftError) in
                    try await part.nodes.groups(
                        .look(withDigests: false), of: await part.nodes.all(), timeout: timeout)
                }
                if let closed = groups.joined().first(where: \.mark.isClosed) {
                    throw KraftError(
                        .conflict, "a backup is being restored into \(closed.mark.name)")
                }
                return .done(try await cut(on: groups.map(ClusterBackup.leaders), pause: pause))
            } catch {
                guard error.allowsBackupRetry else { throw error }
                // Before the next attempt, let writes run for as long as this attempt may have
                // paused them.
                let lost = min(Environment.now - began, pause)
                if lost == pause { pause = min(pause * 2, .seconds(4)) }
                try? await Environment.sleep(for: min(lost, deadline.timeLeft))
                return .retry(
                    after: KraftError(.unavailable, "no backup could be taken: \(error.message)"))
            }
        }
    }

    /// Steps 2 and 3. All groups of all parts pause before the first group is frozen, so that the
    /// frozen states existed at the same moment.
    private func cut(
        on leaders: [[NodeID]], pause: Duration
    ) async throws(KraftError) -> (UInt64, [[LedGroup]]) {
        let cut = Environment.randomNumber()
        do throws(KraftError) {
            let groups = try await each { partIndex, part throws(KraftError) in
                try await part.nodes.groups(
                    .pause(milliseconds: pause.wholeMilliseconds), of: leaders[partIndex],
                    timeout: pause)
            }
            _ = try await each { partIndex, part throws(KraftError) in
                try await leaders[partIndex].map(atOnce: leaders[partIndex].count) {
                    node throws(KraftError) in
                    let marks = groups[partIndex].filter { $0.leader == node }.map(\.mark)
                    // A node that has lost all its groups must end its pause, and keep nothing.
                    let request: BackupRequest =
                        marks.isEmpty ? .end(cut: cut) : .freeze(cut: cut, marks: marks.encoded)
                    return try await part.nodes.ask(node, request, timeout: pause)
                }
            }
            return (cut, groups)
        } catch {
            await end(cut, on: leaders)
            throw error
        }
    }

    /// Releases the cut on all leaders. A node that misses this request releases the cut after a
    /// timeout.
    private func end(_ cut: UInt64, on leaders: [[NodeID]]) async {
        _ = try? await each { index, part in
            await leaders[index].mapAtOnce { node in
                try? await part.nodes.ask(node, .end(cut: cut), timeout: .seconds(1))
            }
        }
    }

    /// Step 4 for one group. A short chunk is the last one.
    private func download(
        _ group: LedGroup, of cut: UInt64, _ part: Part
    ) async throws(KraftError) -> BackupFacts {
        let file = CheckedFile(of: group.mark.name, in: part.folder)
        var offset = 0
        while true {
            let chunk = try await part.nodes.ask(
                group.leader, .read(cut: cut, group: group.mark.name.string, offset: offset),
                timeout: min(timeout, .seconds(30)))
            offset += chunk.count
            let facts = try await BackupQueue.run {
                Result { () throws(KraftError) -> BackupFacts? in
                    try file.append(chunk)
                    return chunk.count < FrozenGroup.chunkSizeBytes ? try file.finish() : nil
                }
            }.get()
            if let facts { return facts }
        }
    }
}

/// A file of a backup whose bytes are checked as they are written.
///
/// `@unchecked Sendable`: the caller awaits each call, so only one runs at a time.
private final class CheckedFile: @unchecked Sendable {
    private let group: GroupName
    private let folder: any BackupDestination
    private var draft: (any BackupDraft)?
    private var check = BackupCheck()

    init(of group: GroupName, in folder: any BackupDestination) {
        (self.group, self.folder) = (group, folder)
    }

    func append(_ bytes: [UInt8]) throws(KraftError) {
        do { try bytes.withUnsafeBytes { try check.add($0) } } catch { throw damaged(error) }
        if draft == nil { draft = try folder.beginFile(of: group) }
        try draft?.append(bytes)
    }

    func finish() throws(KraftError) -> BackupFacts {
        let facts: BackupFacts
        do { facts = try check.finish() } catch { throw damaged(error) }
        try draft?.finish()
        return facts
    }

    /// The bytes were damaged on their way, so another attempt may succeed.
    private func damaged(_ error: any Error) -> KraftError {
        KraftError(.unavailable, "\(group).snap: the node's data is \(error)")
    }
}

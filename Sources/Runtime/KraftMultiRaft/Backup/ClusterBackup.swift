/// Takes a backup that is one cut of all groups of a set, and writes a file for each. See
/// docs/decisions/0040-backups.md.
package struct ClusterBackup: Sendable {
    /// How long to look for a moment at which all groups have leaders and pause together.
    private static let searchLimit = Duration.seconds(30)
    /// How often to begin again because a node was lost while its groups were read.
    private static let attemptLimit = 5
    private static let groupsAtOnce = 8

    private let nodes: any BackupNodes
    private let folder: BackupFolder
    private let timeout: Duration

    /// - `folder`: exists and is empty.
    /// - `timeout`: for each request.
    package init(_ nodes: any BackupNodes, into folder: BackupFolder, timeout: Duration) {
        (self.nodes, self.folder, self.timeout) = (nodes, folder, timeout)
    }

    /// Describes the files, ascending by group. After an error there are none.
    package func run() async throws(KraftError) -> [BackupFacts] {
        var attempts = 0
        while true {
            attempts += 1
            let (cut, groups) = try await findCut()
            let result = await outcome { () async throws(KraftError) in
                try await groups.map(atOnce: ClusterBackup.groupsAtOnce) {
                    group throws(KraftError) in try await download(group, of: cut)
                }
            }
            await end(cut, on: ClusterBackup.leaders(of: groups))
            do throws(KraftError) { return try result.get() } catch {
                try await BackupQueue.run { Result { () throws(KraftError) in try folder.empty() } }
                    .get()
                guard error.isPassing, attempts < ClusterBackup.attemptLimit else { throw error }
            }
        }
    }

    private static func leaders(of groups: [LedGroup]) -> [NodeID] {
        Set(groups.map(\.leader)).sorted()
    }

    private func findCut() async throws(KraftError) -> (UInt64, [LedGroup]) {
        let deadline = ContinuousClock.now + min(timeout, ClusterBackup.searchLimit)
        var wait = GrowingPause()
        var pause = Duration.seconds(1)
        while true {
            let began = ContinuousClock.now
            do throws(KraftError) {
                // Writes aren't paused for a cut that can't succeed, nor for nodes that don't answer.
                let groups = try await nodes.groups(
                    .look(withDigests: false), of: await nodes.all(), timeout: timeout)
                if let closed = groups.first(where: \.mark.isClosed) {
                    throw KraftError(
                        .conflict, "a backup is being restored into \(closed.mark.name)")
                }
                return try await cut(on: ClusterBackup.leaders(of: groups), pause: pause)
            } catch {
                guard error.isPassing else { throw error }
                // Writes get at least as much time as they have lost.
                let lost = min(ContinuousClock.now - began, pause)
                if lost == pause { pause = min(pause * 2, .seconds(4)) }
                try? await Task.sleep(for: min(lost, deadline.timeLeft))
                try await wait.wait(
                    after: KraftError(.unavailable, "no backup could be taken: \(error.message)"),
                    deadline: deadline)
            }
        }
    }

    private func cut(
        on leaders: [NodeID], pause: Duration
    ) async throws(KraftError) -> (UInt64, [LedGroup]) {
        let cut = UInt64.random(in: .min ... .max)
        do throws(KraftError) {
            let groups = try await nodes.groups(
                .pause(milliseconds: pause.wholeMilliseconds), of: leaders, timeout: pause)
            _ = try await leaders.map(atOnce: leaders.count) { node throws(KraftError) in
                let marks = groups.filter { $0.leader == node }.map(\.mark)
                // A node that has lost all its groups must end its pause, and keep nothing.
                let request: BackupRequest =
                    marks.isEmpty ? .end(cut: cut) : .freeze(cut: cut, marks: marks.encoded)
                return try await nodes.ask(node, request, timeout: pause)
            }
            return (cut, groups)
        } catch {
            await end(cut, on: leaders)
            throw error
        }
    }

    /// A node that doesn't hear this ends the cut by itself.
    private func end(_ cut: UInt64, on leaders: [NodeID]) async {
        _ = await leaders.mapAtOnce { node in
            try? await nodes.ask(node, .end(cut: cut), timeout: .seconds(1))
        }
    }

    private func download(
        _ group: LedGroup, of cut: UInt64
    ) async throws(KraftError) -> BackupFacts {
        let file = CheckedFile(BackupFolder.fileName(of: group.mark.name.string), in: folder)
        var offset = 0
        while true {
            let chunk = try await nodes.ask(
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
    private let name: String
    private let folder: BackupFolder
    private var draft: BackupFolder.Draft?
    private var check = BackupCheck()

    init(_ name: String, in folder: BackupFolder) { (self.name, self.folder) = (name, folder) }

    func append(_ bytes: [UInt8]) throws(KraftError) {
        do { try bytes.withUnsafeBytes { try check.add($0) } } catch { throw damaged(error) }
        if draft == nil { draft = try folder.begin(name) }
        try draft?.append(bytes)
    }

    func finish() throws(KraftError) -> BackupFacts {
        let facts: BackupFacts
        do { facts = try check.finish() } catch { throw damaged(error) }
        if let draft { try folder.finish(draft) }
        return facts
    }

    /// The bytes were damaged on their way, so another attempt may succeed.
    private func damaged(_ error: any Error) -> KraftError {
        KraftError(.unavailable, "\(name): the node's data is \(error)")
    }
}

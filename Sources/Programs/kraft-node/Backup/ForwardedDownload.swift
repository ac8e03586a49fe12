import KraftMultiRaft

/// Downloads one group from a leader that can't be reached directly. Nodes don't forward streams,
/// so this takes the steps of `ClusterBackup` for that group alone.
struct ForwardedDownload {
    /// The longest that the leader's writes wait if this command dies.
    private static let pause: Duration = .seconds(4)

    let cluster: ClusterClient
    let group: String
    let leader: NodeID

    /// Passes the bytes of the group's file to `sink`. Throws `BackupDownload.Failure`, or the
    /// error of `sink`.
    func run(_ sink: ([UInt8]) throws -> Void) async throws {
        let cut: UInt64 = .random(in: 1...UInt64.max)
        var failure: (any Error)?
        do { try await download(cut, sink) } catch { failure = error }
        _ = try? await ask(.end(cut: cut), within: .seconds(1))
        if let failure { throw failure }
    }

    private func download(_ cut: UInt64, _ sink: ([UInt8]) throws -> Void) async throws {
        let paused: [UInt8] = try await ask(
            .pause(milliseconds: ForwardedDownload.pause.wholeMilliseconds))
        let marks: [BackupMark] = try [BackupMark](encoded: paused).filter {
            $0.name.string == group
        }
        guard !marks.isEmpty else {
            throw failure(KraftError(.unavailable, "node \(leader) doesn't lead the group"))
        }
        _ = try await ask(.freeze(cut: cut, marks: marks.encoded))
        for offset in stride(from: 0, to: Int.max, by: FrozenGroup.chunkSizeBytes) {
            let chunk: [UInt8] = try await ask(.read(cut: cut, group: group, offset: offset))
            try sink(chunk)
            if chunk.count < FrozenGroup.chunkSizeBytes { return }
        }
    }

    private func ask(_ request: BackupRequest, within limit: Duration = .seconds(30)) async throws
        -> [UInt8]
    {
        let timeout: Duration = min(limit, .milliseconds(cluster.entry.timeoutMilliseconds))
        do throws(KraftError) {
            switch try await HTTPBackupNodes(cluster).send(
                request.encoded, to: leader, timeout: timeout)
            {
            case .done(let bytes): return bytes
            case .failed(let code, let message, _): throw KraftError(.init(rawValue: code), message)
            }
        } catch {
            throw failure(error)
        }
    }

    private func failure(_ error: KraftError) -> BackupDownload.Failure {
        .init(
            message: error.message, isTransient: error.allowsBackupRetry,
            exit: BackupCommand.exit(error))
    }
}

import RaftCore

/// Brings a data folder of an older format to `FormatVersion.oldest`, before its node speaks to
/// anybody. That needs no peer, and rewrites no entry: each group replays its old entries under their
/// rules, and its leader logs the present rules before the next command.
extension RecoveredLog {
    /// Whether a node has run on the folder, and last did so in a format below `FormatVersion.oldest`.
    var isOfOlderCluster: Bool { lists.boot != nil && lists.format < .oldest }

    /// Marks the folder, so that releases before 0.8.0 refuse it. The mark is an empty segment, because
    /// each release checks the segments' headers before it writes.
    ///
    /// - Throws: `storage` if the segment can't be written, which leaves the log as it was.
    mutating func raise(
        in directory: inout some LogDirectory, node: NodeID, clusterID: String,
        limits: EngineConfiguration.LogLimits, dice: inout Dice
    ) throws(KraftError) {
        guard format < .oldest else { return }
        let nonce: UInt64 = dice.next()
        do throws(KraftError) {
            try directory.prepare(
                .make(
                    number: firstSegment + UInt64(nonces.count), nonce: nonce,
                    sizeBytes: limits.segmentSizeBytes, node: node, store: store,
                    clusterID: clusterID, format: .oldest))
        } catch {
            throw KraftError(
                .storage,
                "the data folder can't be raised from format \(format) to format "
                    + "\(FormatVersion.oldest): \(error.message). Raising needs space for one log "
                    + "segment of \(limits.segmentSizeBytes) bytes. Nothing is lost: make room, and "
                    + "start the node again")
        }
        addSegment(nonce: nonce, sizeBytes: limits.segmentSizeBytes)
        format = .oldest
    }
}

extension KraftError {
    /// The answer of `Engine.init` to `EngineConfiguration.asksPeersBeforeRaising`.
    static var olderFolder: KraftError {
        KraftError(.conflict, "the data folder has an older format").with(reason: .olderFolder)
    }
}

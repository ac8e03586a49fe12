import KraftLoop
import KraftMultiRaft

/// The streamed body of `POST /v1/groups/{group}/restore`, which is one group's backup. It passes
/// the parts on unchanged, and throws if `MovedKeysCheck` refuses the backup.
struct RestoreBody: AsyncSequence, Sendable {
    typealias Element = [UInt8]

    let parts: PartQueue
    /// Finds the keys in an old backup. Nil if the keyspace has no such backups.
    let earlyKeys: (any EarlyKeyScanner)?
    /// Whether a key belongs to the group that gets the state.
    let owns: @Sendable (UnsafeRawBufferPointer) -> Bool

    struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let parts: PartQueue.AsyncIterator
        fileprivate var check: MovedKeysCheck

        mutating func next() async throws -> [UInt8]? {
            guard let part = try await parts.next() else { return nil }
            try check.take(part)
            return part
        }
    }

    func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(
            parts: parts.makeAsyncIterator(), check: MovedKeysCheck(earlyKeys, owns: owns))
    }
}

/// Refuses a backup whose keys would end up in the wrong group, where no request would find them.
///
/// The first bytes of a backup show whether its group had ever been split or merged, or had moved
/// keys. If so, the group that gets the state owns other keys than the backup has.
///
/// An old backup is also checked to its end, key by key: see `EarlyKeyScanner`.
struct MovedKeysCheck {
    /// Nil once there is nothing more to check.
    private var scan: SnapshotScan? = SnapshotScan()
    private var keys: (any EarlyKeyScanner)?
    /// Whether the file's header, which names the group's epoch, has been read.
    private var isKnown = false
    private let owns: (UnsafeRawBufferPointer) -> Bool

    init(_ keys: (any EarlyKeyScanner)?, owns: @escaping (UnsafeRawBufferPointer) -> Bool) {
        (self.keys, self.owns) = (keys, owns)
    }

    /// Checks the next bytes of the backup, which may be split anywhere.
    mutating func take(_ part: [UInt8]) throws(PartQueue.Broken) {
        guard var scan else { return }
        self.scan = nil
        let (wasKnown, owns) = (isKnown, owns)
        var isMisplaced = false
        let isSound = part.withUnsafeBytes { bytes -> Bool in
            do throws(SnapshotDecoder.Damage) {
                try scan.receive(bytes) { item in
                    switch item {
                    case .piece(let piece):
                        isKnown = true
                        if keys?.findsMisplacedKey(in: piece, owns: owns) == true {
                            isMisplaced = true
                        }
                    case .end: isKnown = true
                    case .none, .engineState: break
                    }
                }
                return true
            } catch {
                return false
            }
        }
        // The restore itself reports a damaged backup.
        guard isSound else { return }
        if !isKnown || keys?.hasEnded == false { self.scan = scan }
        guard !isMisplaced else {
            throw PartQueue.Broken(
                "it has keys with braces that belong to other groups here: restore the whole backup "
                    + "with 'kraft-node restore'")
        }
        guard isKnown, !wasKnown else { return }
        // The epoch rises whenever the group's keys change.
        if let owner = try? scan.owner(), owner.epoch != Epoch.first {
            throw PartQueue.Broken(
                "the group had been split or merged, or had moved keys, so others own them here: "
                    + "restore the whole backup with 'kraft-node restore'")
        }
    }
}

import KraftLoop
import KraftMultiRaft

/// The body of a restore: one group's backup. It is refused if that group had changed its keys.
struct RestoreBody: AsyncSequence, Sendable {
    typealias Element = [UInt8]

    let parts: PartQueue
    /// Nil unless the keyspace has backups of format 2.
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

/// Tells from the first bytes of a backup whether its group had given keys to others, or taken
/// some. The group that gets the state owns other keys, and nobody would look there for the rest.
///
/// The same goes for keys with a tag in a backup of format 2, which were placed by their whole hash.
/// Such a backup is read to its end.
struct MovedKeysCheck {
    /// Nil once all is known.
    private var scan: SnapshotScan? = SnapshotScan()
    private var keys: (any EarlyKeyScanner)?
    private var isKnown = false
    private let owns: (UnsafeRawBufferPointer) -> Bool

    init(_ keys: (any EarlyKeyScanner)?, owns: @escaping (UnsafeRawBufferPointer) -> Bool) {
        (self.keys, self.owns) = (keys, owns)
    }

    /// Takes the next bytes, split in any way.
    mutating func take(_ part: [UInt8]) throws(PartQueue.Broken) {
        guard var scan else { return }
        self.scan = nil
        let wasKnown = isKnown
        var isMisplaced = false
        let isSound = part.withUnsafeBytes { bytes -> Bool in
            do throws(SnapshotDecoder.Damage) {
                try scan.receive(bytes) { item in
                    switch item {
                    case .piece(let piece):
                        isKnown = true
                        keys?.scan(piece) { [owns] key in
                            if key.contains(UInt8(ascii: "{")), !owns(key) { isMisplaced = true }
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
        // Whoever reads the whole body says what is damaged.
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

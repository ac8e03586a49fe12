/// A service that has backups from an early release (format 2), whose files don't say which keys
/// their group owned. A restore of one group finds the keys in the snapshot itself, to refuse keys
/// that another group owns.
package protocol EarlyBackupReader: Sendable {
    /// Returns a scanner for one snapshot; nil if the keyspace isn't the service's.
    func earlyKeys(of keyspace: String) -> (any EarlyKeyScanner)?
}

/// Finds the keys in the pieces of one snapshot.
package protocol EarlyKeyScanner: Sendable {
    /// Whether later pieces can't have any keys for this scanner.
    var hasEnded: Bool { get }

    /// - Parameter visit: Gets each key. Its bytes are valid only during the call.
    mutating func scan(_ piece: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) -> Void)
}

extension EarlyKeyScanner {
    /// Whether a piece has a key that another group owns. Format 2 hashed a key with a hash tag
    /// (`{…}`) whole, so only such a key can be misplaced.
    mutating func findsMisplacedKey(
        in piece: UnsafeRawBufferPointer, owns: (UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        var isMisplaced: Bool = false
        scan(piece) { key in
            if key.contains(UInt8(ascii: "{")), !owns(key) { isMisplaced = true }
        }
        return isMisplaced
    }
}

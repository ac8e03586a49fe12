import Foundation
import KraftMultiRaft

/// Describes the content of a backup folder. This is the file `manifest.json`, which is written
/// last: a folder without it is not a backup.
///
/// A JSON object whose first member is `checksum`: the XXH3 of all bytes after that member's comma,
/// as 16 hexadecimal digits. It lets a reader verify every byte.
package struct BackupManifest: Codable, Equatable, Sendable {
    package static let fileName = "manifest.json"
    package static let currentVersion = 1
    /// Large enough for any number of groups in a backup.
    package static let sizeLimitBytes = 64 << 20

    package var version = BackupManifest.currentVersion
    package var clusterID: String
    /// The backup includes everything that was acknowledged before this time.
    package var begunUnixMilliseconds: Int64
    package var endedUnixMilliseconds: Int64
    /// How keys are mapped to groups. A cluster with another router would look for keys in the
    /// wrong groups.
    package var router: String
    /// All groups of the routing. The backup may hold only some of them.
    package var routedGroups: [String]
    package var groups: [Item]
    /// The keyspace that the groups belong to; nil for the key-value store.
    package var keyspace: String?
    /// The other keyspaces that were backed up at the same moment. Each is in a subfolder that has
    /// the keyspace's name.
    package var companions: [String]?
    /// The checksum of the file of tokens. Nil if the backup has none.
    package var tokensChecksum: String?

    /// One group's file.
    package struct Item: Codable, Equatable, Sendable {
        package var name: String
        package var file: String
        /// The group's id, as 16 hexadecimal digits like `checksum`.
        package var id: String
        /// Distinguishes groups that had the same name one after another.
        package var incarnation: UInt64
        /// The version of the group's key ranges; 0 if the file doesn't say.
        package var epoch: UInt64
        /// The index of the last log entry that the file's state includes. `term` is that entry's
        /// term.
        package var index: UInt64
        package var term: UInt64
        package var bytes: UInt64
        /// XXH3 of the whole file.
        package var checksum: String

        enum CodingKeys: String, CodingKey {
            case name, file, id, incarnation, epoch, index, term, bytes, checksum
        }

        /// Creates the item from what a check of the file has found.
        package init(_ facts: BackupFacts) {
            name = facts.owner.name.string
            file = Item.fileName(of: facts.owner.name.string)
            id = facts.name.group.description
            incarnation = facts.owner.incarnation
            epoch = facts.owner.epoch?.rawValue ?? 0
            index = facts.name.position.index.rawValue
            term = facts.name.position.term.rawValue
            bytes = facts.byteCount
            checksum = facts.checksum.hexDigits
        }

        package static func fileName(of group: String) -> String {
            BackupFolder.fileName(of: group)
        }
    }

    enum CodingKeys: String, CodingKey {
        case version
        case clusterID = "cluster_id"
        case begunUnixMilliseconds = "begun_unix_ms"
        case endedUnixMilliseconds = "ended_unix_ms"
        case router
        case routedGroups = "routed_groups"
        case groups, keyspace, companions
        case tokensChecksum = "tokens_checksum"
    }

    package init(
        clusterID: String, begunUnixMilliseconds: Int64, endedUnixMilliseconds: Int64,
        router: String, routedGroups: [String], groups: [Item]
    ) {
        (self.clusterID, self.router) = (clusterID, router)
        self.begunUnixMilliseconds = begunUnixMilliseconds
        self.endedUnixMilliseconds = endedUnixMilliseconds
        (self.routedGroups, self.groups) = (routedGroups, groups)
    }

    // MARK: Bytes

    private static let prefix = Array(#"{"checksum":""#.utf8)
    private static let separator = Array(#"","#.utf8)
    private static let digitCount = 16

    package static func checksum(of bytes: [UInt8]) -> String {
        RunningChecksum.of(bytes).hexDigits
    }

    /// Returns the bytes of the file, with its checksum.
    package func encoded() throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        let body = Array(try encoder.encode(self)).dropFirst() + [UInt8(ascii: "\n")]
        let checksum = RunningChecksum.of(body).hexDigits
        return BackupManifest.prefix + Array(checksum.utf8) + BackupManifest.separator + body
    }

    /// Decodes and verifies the bytes of a manifest file.
    ///
    /// - Throws: `storage` if the bytes weren't written by `encoded`, or come from a later version.
    package init(_ bytes: [UInt8]) throws(KraftError) {
        let head = BackupManifest.prefix.count
        let rest = head + BackupManifest.digitCount + BackupManifest.separator.count
        guard bytes.count > rest, bytes.starts(with: BackupManifest.prefix) else {
            throw BackupManifest.damaged("not a manifest")
        }
        let body = bytes[rest...]
        let expected =
            BackupManifest.prefix
            + Array(RunningChecksum.of(body).hexDigits.utf8)
            + BackupManifest.separator
        guard bytes[..<rest].elementsEqual(expected) else {
            throw BackupManifest.damaged("wrong checksum")
        }
        let json = Data([UInt8(ascii: "{")] + body)
        // A newer version may have other fields.
        struct Versioned: Decodable { var version: Int }
        if let found = try? JSONDecoder().decode(Versioned.self, from: json).version,
            found > BackupManifest.currentVersion
        {
            throw BackupManifest.damaged(
                "written by a newer version of Kraft: it has version \(found), and this one reads "
                    + "up to version \(BackupManifest.currentVersion)")
        }
        do {
            self = try JSONDecoder().decode(BackupManifest.self, from: json)
        } catch {
            throw BackupManifest.damaged("\(error)")
        }
        guard version == BackupManifest.currentVersion else {
            throw BackupManifest.damaged("version \(version); this program reads version 1")
        }
        // A file's name must follow from its group's name, so it can't point outside the folder.
        let isSensible = groups.allSatisfy {
            GroupName($0.name) != nil && $0.file == Item.fileName(of: $0.name)
        }
        guard isSensible, Set(groups.map(\.name)).count == groups.count else {
            throw BackupManifest.damaged("invalid groups")
        }
    }

    private static func damaged(_ reason: String) -> KraftError {
        KraftError(.storage, "\(fileName): \(reason)")
    }
}

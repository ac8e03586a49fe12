import Foundation
import KraftMultiRaft
import Testing

@testable import kraft_node

/// The files are those that release 0.2.0 wrote for node 1.
@Suite struct OldNodeRecordTests {
    private static let peers = "peers 1=127.0.0.1:24069,2=127.0.0.1:21994,3=127.0.0.1:23085\n"
    private static let record = "router hash\ngroups 4\n" + peers

    /// The first block of a segment.
    private static var header: Data {
        let fields: [UInt8] = [
            0x4B, 0x52, 0x41, 0x46, 0x54, 0x4C, 0x4F, 0x47, 0x02, 0x00, 0x00, 0x00, 0x01, 0x00,
            0x00, 0x00, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0xDA, 0x62, 0x97, 0xC5,
            0xD3, 0xDA, 0x2A, 0xC0, 0x00, 0x00, 0x80, 0x00, 0x00, 0x00, 0x00, 0x00, 0x7B, 0x91,
            0xAA, 0x2A, 0x9B, 0x5F, 0xB4, 0xD9, 0x06, 0x00, 0x00, 0x00, 0x73, 0x74, 0x6F, 0x72,
            0x65, 0x64,
        ]
        let checksum: [UInt8] = [0x6A, 0xC6, 0xE2, 0x2B, 0x0D, 0x06, 0x47, 0xB3]
        return Data(fields) + Data(count: 4_088 - fields.count) + Data(checksum)
    }

    private func migrated(isOwner: Bool) throws -> String {
        let folder = FileManager.default.temporaryDirectory
            .appendingPathComponent("kraft-old-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(at: folder) }
        let wal = folder.appendingPathComponent("wal")
        try FileManager.default.createDirectory(at: wal, withIntermediateDirectories: true)
        try Self.header.write(to: wal.appendingPathComponent("0000000000000003.seg"))
        let routing = folder.appendingPathComponent("routing")
        try Data(Self.record.utf8).write(to: routing)
        try NodeRecordFile(directory: folder.path).migrate { $0.node == 1 && isOwner }
        return try String(contentsOf: routing, encoding: .utf8)
    }

    @Test func `a folder of format 2 keeps its hashing and its manual placement`() throws {
        let expected = "router hash-whole-keys\ngroups 4\n\(Self.peers)manual\n"
        #expect(try migrated(isOwner: true) == expected)
    }

    @Test func `another node's folder of format 2 is left alone`() throws {
        #expect(try migrated(isOwner: false) == Self.record)
    }
}

import Foundation
import KraftMultiRaft
import Testing

struct OldFolderTests {
    /// The first block of a segment that release 0.2.0 wrote for node 1.
    private static var header: Data {
        var block = Data("KRAFTLOG".utf8)
        let fields: [UInt64] = [
            0x1_0000_0002, 1, 0x46B6_4E08_2F5A_BBE1, 0x10_0000, 0xA44E_8232_4BE6_32CB,
        ]
        for field in fields {
            withUnsafeBytes(of: field.littleEndian) { block.append(contentsOf: $0) }
        }
        block.append(contentsOf: [13, 0, 0, 0])
        block.append(contentsOf: "release/apart".utf8)
        block.append(Data(count: 4_088 - block.count))
        block.append(contentsOf: [0x04, 0x87, 0xCC, 0x26, 0x2B, 0x37, 0x4A, 0xF5])
        return block
    }

    private func withFolder(_ body: (_ folder: String, _ segment: URL) throws -> Void) throws {
        let folder = FileManager.default.temporaryDirectory
            .appendingPathComponent("kraft-old-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(at: folder) }
        let wal = folder.appendingPathComponent("wal")
        try FileManager.default.createDirectory(at: wal, withIntermediateDirectories: true)
        let segment = wal.appendingPathComponent("0000000000000001.seg")
        try OldFolderTests.header.write(to: segment)
        try body(folder.path, segment)
    }

    @Test func `a log of format 2 names its owner before it is converted`() throws {
        try withFolder { folder, _ in
            let owner: LogReport.Owner? = try LogFolder.earlyOwner(folder)
            #expect(owner?.node == 1, "the owner of the old log isn't found")
            #expect(owner?.clusterID == "release/apart")
        }
    }

    @Test func `a log of format 2 is converted only if its largest segment fits once more`() throws
    {
        try withFolder { folder, segment in
            try LogFolder.checkSpaceToConvert(folder)
            let disk = try FileManager.default.attributesOfFileSystem(forPath: folder)
            let freeBytes = try #require(disk[.systemFreeSize] as? NSNumber).uint64Value
            // The file is sparse, and takes no space.
            let file = try FileHandle(forWritingTo: segment)
            try file.truncate(atOffset: freeBytes + (64 << 30))
            try file.close()
            let error = #expect(throws: KraftError.self) {
                try LogFolder.checkSpaceToConvert(folder)
            }
            #expect(error?.code == .storage)
        }
    }
}

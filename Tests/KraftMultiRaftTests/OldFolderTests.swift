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

    @Test func `a log of format 2 names its owner before it is converted`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let wal = URL(fileURLWithPath: cluster.folder + "/old/wal")
            try FileManager.default.createDirectory(at: wal, withIntermediateDirectories: true)
            try OldFolderTests.header.write(to: wal.appendingPathComponent("0000000000000001.seg"))
            let owner: LogReport.Owner? = try LogFolder.earlyOwner(cluster.folder + "/old")
            #expect(owner?.node == 1, "the owner of the old log isn't found")
            #expect(owner?.clusterID == "release/apart")
        }
    }
}

import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("The batches that wait for a write")
struct WriteQueueTests {
    private func open(batchSizeBytes: Int) throws -> SharedLog {
        var limits = LogLife.limits
        limits.batchSizeBytes = batchSizeBytes
        var memory = LogMemory()
        return SharedLog(
            recovered: try LogLife.open(&memory, seed: 1).recovered, node: 1, clusterID: "life",
            bootEpoch: .init(number: 1, boot: 1), limits: limits, seed: 2)
    }

    /// Returns the record's batch.
    @discardableResult
    private func append(_ byteCount: Int, to log: inout SharedLog) -> UInt64 {
        let header = RecordHeader(
            kind: .entries, payloadCount: byteCount, group: GroupID(1), index: LogIndex(1),
            term: Term(1), count: 1)
        return log.append(header) {
            $0.initializeMemory(as: UInt8.self, repeating: 7, count: byteCount)
        }.batch
    }

    @Test("a queue ends although a record arrives with each write", arguments: [4, 8, 64])
    func drains(kibibytes: Int) throws {
        var log = try open(batchSizeBytes: kibibytes << 10)
        for _ in 0..<40 { append(3_000, to: &log) }
        var last: UInt64 = 0
        for _ in 0..<60 {
            last = append(16, to: &log)
            while let preparation = log.takePreparation() {
                log.segmentPrepared(preparation.number)
            }
            if let write = log.takeWrite() { _ = log.written(write.id) }
        }
        #expect(log.completed == last)
    }

    @Test("records that wait for a segment share a batch")
    func waitsForSegment() throws {
        var log = try open(batchSizeBytes: 4 << 20)
        while !log.isWaitingForSegment {
            append(16, to: &log)
            if let write = log.takeWrite() { _ = log.written(write.id) }
        }
        let first = log.collecting
        for _ in 0..<50 {
            #expect(append(16, to: &log) == first)
            let write = log.takeWrite()
            #expect(write?.id == nil)
        }
    }
}

import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite struct LogReserveTests {
    @Test func `entries leave the reserve while a segment is prepared on a nearly full disk`()
        throws
    {
        var limits = EngineConfiguration.LogLimits()
        limits.segmentSizeBytes = 64 << 10
        let node = try TestNode(groups: 1, limits: limits)
        let space = DiskSpace(freeBytes: 3 * limits.segmentSizeBytes, sizeBytes: 1 << 30)
        try node.withEngine { $0.setDiskSpace(space, now: node.now) }
        var refusals: Set<Completion.Refusal> = []
        for id in 1...200 as ClosedRange<UInt64> {
            let token = try node.propose(id, to: 0, padding: 1_000)
            // No segment gets ready.
            while let step = node.steps.firstIndex(where: {
                $0.kind != .nameSegment && $0.kind != .recycleSegment
            }) { try node.perform(step) }
            if let refusal = node.refusal(of: token) { refusals.insert(refusal) }
        }
        #expect(refusals == [.overloaded])
        #expect(node.engine.log.roomBytes > limits.segmentSizeBytes / 4)
    }
}

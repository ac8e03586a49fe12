import KraftBodies
import KraftMultiRaft
import Testing

@testable import kraft_node

@Suite struct OldClusterTests {
    @Test(arguments: [nil, 3, 7] as [Int?])
    func `a cluster below format 8 is refused with both remedies`(format: Int?) throws {
        var info = ClusterInfo()
        info.format = format
        let reason: String = try #require(info.reasonTooOld)
        #expect(reason.contains("needs format 8") && reason.hasSuffix(KraftError.upgradeRemedies))
    }

    @Test(arguments: [8, 9])
    func `a cluster of format 8 or later isn't refused`(format: Int) {
        var info = ClusterInfo()
        info.format = format
        #expect(info.reasonTooOld == nil)
    }
}

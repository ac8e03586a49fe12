import KraftMultiRaft
import Testing

@testable import KraftKeyValueService

@Suite struct RedisMemoryErrorTests {
    @Test(arguments: [(1, 3, false), (1, 25, true), (12, 3, true)])
    func `a node with room for data doesn't advise deleting any`(
        fullNode: Int, dataMiB: Int, advises: Bool
    ) throws {
        var memory = MemoryStatus(limitBytes: 64 << 20)
        memory.dataBytes = dataMiB << 20
        memory.residentBytes = (fullNode == 1 ? 100 : 60) << 20
        let full = try #require(
            KraftError(.refused(.diskFull, leader: NodeID(.init(fullNode))), group: nil))
        let text = RedisPort.text(full.explained(by: memory, of: NodeID(1)), isWrite: true)
        #expect(text.hasPrefix("OOM") && text.contains("delete data") == advises)
    }
}

import Testing

@testable import KraftEngine

@Suite struct MemoryLevelTests {
    @Test func `a beat tells a level whole`() {
        for percent in 0...200 {
            for flags in 0..<4 {
                let (isCrowded, evicts) = (flags & 1 == 1, flags & 2 == 2)
                let level = MemoryLevel(percent: percent, isCrowded: isCrowded, evicts: evicts)
                #expect(level.code < 128 && MemoryLevel(code: level.code) == level)
                #expect(level.isFull == (percent >= 100 || isCrowded) && level.evicts == evicts)
                #expect((level.evictionPerMille > 0) == level.isShort)
            }
        }
    }
}

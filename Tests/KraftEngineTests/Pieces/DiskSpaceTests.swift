import Testing

@testable import KraftEngine

@Suite("The reserve of a disk")
struct DiskSpaceTests {
    private func judged(
        freeMiB: Int, sizeMiB: Int = 100_000, files: Int? = nil, wasFull: Bool = false
    ) -> DiskSpace {
        var space = DiskSpace(freeBytes: freeMiB << 20, sizeBytes: sizeMiB << 20, freeFiles: files)
        let states = DiskSpace.States(
            totalBytes: 1 << 30, largestBytes: 150 << 20, growthBytes: 104 << 20)
        space.judge(states, segmentBytes: 32 << 20, groupCount: 8, wasFull: wasFull)
        return space
    }

    @Test func `a warning comes first, then a short log, and then the refusal`() {
        let states = [10_000, 4_000, 700, 499].map { judged(freeMiB: $0) }
        #expect(states.map(\.isLow) == [false, true, true, true])
        #expect(states.map(\.shortensLog) == [false, false, true, true])
        #expect(states.map(\.isFull) == [false, false, false, true])
        #expect(states[3].summary == "499 MiB are free, and 500 MiB are the reserve")
    }

    @Test func `a full disk needs another segment of space to recover`() {
        #expect(!judged(freeMiB: 510).isFull)
        #expect(judged(freeMiB: 510, wasFull: true).isFull)
        #expect(!judged(freeMiB: 540, wasFull: true).isFull)
    }

    @Test func `a small disk keeps half at most`() {
        #expect(!judged(freeMiB: 151, sizeMiB: 300).isFull)
        #expect(judged(freeMiB: 149, sizeMiB: 300).isFull)
    }

    @Test func `missing inodes are named`() {
        let (few, none) = (judged(freeMiB: 50_000, files: 40), judged(freeMiB: 50_000, files: 3))
        #expect(few.isLow && !few.isFull && few.spareBytes < 0)
        #expect(none.isFull && none.summary.hasPrefix("3 inodes are free"))
    }
}

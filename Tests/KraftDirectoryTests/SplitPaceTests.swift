import RaftCore
import Testing

@testable import KraftDirectory

@Suite("The pace of large splits")
struct SplitPaceTests {
    @Test("only busy groups near their limit wait, and only for splits on their own nodes")
    func waits() {
        var pace = SplitPace()
        func admits(
            _ nodes: [NodeID], mebibytes: UInt64 = 65, isBusy: Bool = true, at time: UInt64 = 0
        ) -> Bool {
            pace.admit(
                on: nodes, sizeBytes: mebibytes << 20, limitBytes: 64 << 20, isBusy: isBusy,
                at: .zero + .milliseconds(time))
        }
        #expect(admits([1, 2, 3]) && admits([4, 5, 6]))
        #expect(
            admits([1], mebibytes: 15) && admits([1], mebibytes: 97) && admits([1], isBusy: false))
        #expect(!admits([3, 7, 8], at: 399) && admits([3, 7, 8], at: 400))
    }
}

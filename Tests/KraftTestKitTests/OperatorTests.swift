import KraftTestKit
import Testing

/// Uses the operators of exported types. This file must import no other module of Kraft.
@Suite struct OperatorTests {
    @Test func `a test that imports only the test kit can calculate with times`() {
        let start = GroupTime(milliseconds: 1_000)
        let end = start + .seconds(2)
        #expect(end.milliseconds == 3_000)
        #expect(end - start == .seconds(2))
        #expect(start < end)
    }

    @Test func `a test that imports only the test kit can calculate with log indexes`() {
        let first = LogIndex(5)
        let last = first + 2
        #expect(last.rawValue == 7)
        #expect(last - first == 2)
        #expect(first < last)
    }
}

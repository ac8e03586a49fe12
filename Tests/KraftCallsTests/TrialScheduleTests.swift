import Testing

@testable import KraftCalls

@Suite struct TrialScheduleTests {
    private static let (place, confirm) = (
        ByteWriter.bytes(of: OrderCommand.place("ada")) ?? [],
        ByteWriter.bytes(of: OrderCommand.confirm("ada")) ?? []
    )
    private let schedule = TrialSchedule(isEnum: true)

    private func need(of command: [UInt8]) -> TrialSchedule.Need {
        command.withUnsafeBytes(schedule.need(of:))
    }

    @Test func `each kind gets 16 trials, and then one command in 1,000 does`() {
        var needs: [TrialSchedule.Need] = []
        for _ in 0..<17 {
            needs.append(need(of: Self.place))
            schedule.begin([Self.place, Self.place])
        }
        #expect(needs == [.first] + Array(repeating: .ifQuiet, count: 15) + [.none])
        #expect(need(of: Self.confirm) == .first)
        #expect((1...2_000).first { _ in schedule.wantsSample(now: .zero) } == 1_000)
    }

    @Test func `a slow trial ends the early ones of its kind, and puts the next sample off`() {
        schedule.begin([Self.place])
        schedule.end([Self.place], after: .milliseconds(100), now: .zero)
        #expect(need(of: Self.place) == .none && need(of: Self.confirm) == .first)
        #expect((1...2_000).allSatisfy { _ in !schedule.wantsSample(now: .zero + .seconds(9)) })
        #expect(schedule.wantsSample(now: .zero + .seconds(10)))
    }
}

import Testing

@testable import KraftCalls

@Suite struct FirstCommandsTests {
    private func verdicts(isBlocked: Bool) -> [FirstCommands.Verdict] {
        var commands = FirstCommands()
        _ = commands.beginSurvey(of: "k", now: .zero)
        commands.surveyed("k", isBlocked: isBlocked, now: .zero)
        let times: [(now: UInt64, deadline: UInt64)] = [(0, 5), (0, 0), (3, 5), (40, 45)]
        return times.map {
            commands.judge(
                in: GroupID(1), of: "k", now: Instant.zero + .seconds($0.now),
                deadline: Instant.zero + .seconds($0.deadline))
        }
    }

    @Test func `commands wait for steps that all nodes know, and only briefly for others`() {
        #expect(verdicts(isBlocked: false) == [.wait, .refuse, .wait, .propose])
        #expect(verdicts(isBlocked: true) == [.wait, .propose, .propose, .propose])
    }
}

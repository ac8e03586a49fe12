import KraftBodies
import Testing

@testable import kraft_node

@Suite struct MaintenanceWaitTests {
    @Test func `a leadership that is reported late starts the wait again`() async throws {
        var pollCount = 0
        try await MemberCommand.Maintenance.waitForLeaders(toLeave: 2, until: .now + .seconds(600))
        {
            pollCount += 1
            var info = ClusterInfo()
            info.members = [MemberInfo(), MemberInfo()]
            (info.members[0].id, info.members[0].status) = (1, "alive")
            (info.members[1].id, info.members[1].leads) = (2, pollCount == 3 ? 1 : 0)
            return info
        }
        #expect(pollCount == 13)
    }
}

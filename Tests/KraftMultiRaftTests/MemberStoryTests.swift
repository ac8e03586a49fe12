import Logging
import Testing

@testable import KraftMultiRaft

@Suite(.hangLimit)
struct MemberStoryTests {
    /// The members are the nodes 1 to 4, unless others are given. `voters` are positions among them.
    private func configuration(
        _ index: UInt64, nodes: [NodeID] = [1, 2, 3, 4], voters: [Int], isChanging: Bool = false
    ) throws -> Raft.Configuration {
        var set = MemberSet()
        for position in voters { set.insert(position) }
        let goal = Membership.Goal(
            change: .start, voters: set, kept: MemberSet(firstPositions: nodes.count))
        let membership: Membership? = Membership(
            members: nodes.map { Replica($0) }, voters: set, outgoing: MemberSet(),
            witnesses: MemberSet(), goal: isChanging ? goal : nil, finished: nil)
        return Raft.Configuration(index: LogIndex(index), membership: try #require(membership))
    }

    /// The lines for these commits, each with its fields sorted.
    private func lines(
        openedWith opened: [Raft.Configuration], _ commits: [Raft.Configuration]
    ) -> [String] {
        var story: MemberStory? = MemberStory(opened)
        var found: [String] = []
        for committed in commits {
            guard let fields = story?.advance(to: committed) else { continue }
            found.append(fields.map { "\($0.key)=\($0.value)" }.sorted().joined(separator: " "))
        }
        return found
    }

    @Test func `a change gets one line, which says who came, went or changed its kind`() throws {
        let first = try configuration(0, nodes: [1, 2, 3], voters: [0, 1, 2])
        let staging = try configuration(5, voters: [0, 1, 2], isChanging: true)
        let moved = try configuration(7, nodes: [1, 3, 4], voters: [0, 1, 2])
        let grown = try configuration(9, nodes: [1, 3, 4, 5, 6], voters: [0, 2, 3])
        let expected: [String] = [
            "added=4 (voter) removed=2 (voter)",
            "added=5 (voter), 6 (learner) changed=3 (voter to learner)",
        ]
        #expect(
            lines(openedWith: [first], [first, staging, staging, moved, moved, grown]) == expected)
    }

    @Test func `a change that is given up, or that ended before a restart, gets no line`() throws {
        let first = try configuration(0, nodes: [1, 2, 3], voters: [0, 1, 2])
        let staging = try configuration(5, voters: [0, 1, 2], isChanging: true)
        let abandoned = try configuration(6, nodes: [1, 2, 3], voters: [0, 1, 2])
        let grown = try configuration(7, voters: [0, 1, 2, 3])
        #expect(lines(openedWith: [first], [staging, abandoned]).isEmpty)
        #expect(lines(openedWith: [first, staging, grown], [first, staging, grown]).isEmpty)
        #expect(lines(openedWith: [first, staging], [grown]) == ["added=4 (voter)"])
    }
}

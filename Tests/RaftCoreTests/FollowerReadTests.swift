import Testing

@testable import RaftCore

@Suite("A follower's request for a read index")
struct FollowerReadTests {
    private func index(_ replicas: inout Replicas, for node: NodeID) -> LogIndex? {
        let (follower, term) = (replicas[node].replica, replicas[node].term)
        var index: LogIndex?
        replicas.act(1) { index = $0.readIndex(for: follower, in: term, effects: &$2) }
        return index
    }

    @Test("confirms the leader only if the two are a quorum", arguments: [2, 3, 4, 5])
    func quorum(count: Int) {
        var replicas = Replicas(count)
        replicas.elect(1)
        let written = replicas.propose(1, on: 1)
        replicas.settle()
        #expect(index(&replicas, for: 2) == (count <= 3 ? written : nil))
        replicas.sync(1)
        replicas.deliver()
        #expect(count > 3 || replicas[2].commitIndex == written)
    }

    @Test("confirms no leader that the follower has left")
    func deposed() {
        var replicas = Replicas(3)
        replicas.elect(1)
        replicas.isolate(1)
        for node in [2, 3] as [NodeID] {
            replicas.timeout(node)
            replicas.settle()
        }
        #expect(replicas[1].isLeader && replicas[2].term > replicas[1].term)
        #expect(index(&replicas, for: 2) == nil)
    }
}

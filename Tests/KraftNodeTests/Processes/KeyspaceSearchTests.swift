import Foundation
import Testing

@testable import KraftControl
@testable import kraft_node

extension ProcessTests {
    @Suite("Real nodes: a backup leaves no service out")
    struct KeyspaceSearchTests {
        private func backUp(_ cluster: TestCluster, through url: String, failsWith text: String?)
            async throws
        {
            let folder = "\(cluster.directory)/\(UUID())"
            let ended = try await TestCluster.command(
                ["backup", "--url", url, "--to", folder], within: HangLimit.run)
            #expect((ended.status == 0) == (text == nil), "\(ended.errors)")
            #expect(
                FileManager.default.fileExists(atPath: folder + "/manifest.json") == (text == nil))
            if let text { #expect(ended.errors.contains(text), "\(ended.errors)") }
        }

        /// Makes node `to` the only member of a group that has only node `from`.
        private func move(_ group: String, from: Int, to: Int, in cluster: TestCluster) async throws
        {
            let body = #"{"add":[{"node":\#(to),"kind":"voter"}],"remove":[\#(from)]}"#
            try await waitFor("\(group) to move") {
                _ = try await cluster.send(
                    .post, "/v1/groups/\(group)/members", to: from, body: Array(body.utf8))
                let list = try await cluster.send(.get, "/v1/groups", to: from)
                return list.status == 200 && !list.text.contains("\"\(group)\"")
            }
        }

        private func withLock(_ body: (TestCluster) async throws -> Void) async throws {
            try await TestCluster.with(nodes: 2, founders: 1, groups: 1) { cluster in
                try await cluster.start(2)
                try await cluster.waitUntilReady()
                let taken = try await cluster.send(
                    .post, "/v1/locks/a/acquire" + TestCluster.longQuery, to: 1,
                    body: Array(#"{"owner":"a","ttl_ms":60000}"#.utf8))
                try #require(taken.status == 200)
                try await body(cluster)
            }
        }

        @Test func `it fails if the only founder is not heard, alive or dead`() async throws {
            try await withLock { cluster in
                let balancer = try LoadBalancer(
                    to: [cluster.httpPort(2)], refusing: "keyspace=kraft-queues")
                defer { balancer.stop() }
                try await backUp(
                    cluster, through: balancer.url, failsWith: "kraft-queues may exist")
                try await move("kv-0", from: 1, to: 2, in: cluster)
                try cluster.kill9(1)
                try await backUp(cluster, through: cluster.url(2), failsWith: "Bring back node 1")
            }
        }

        @Test func `a founder remembers a keyspace that has moved to a dead node`() async throws {
            try await withLock { cluster in
                try await move("kraft-locks.1", from: 1, to: 2, in: cluster)
                for id in [2, 1] { try cluster.kill9(id) }
                try await cluster.start(1)
                try await waitFor("node 1") { try await cluster.get("a", from: 1).status == 404 }
                try await backUp(cluster, through: cluster.url(1), failsWith: "kraft-locks")
            }
        }

        @Test(arguments: ["manual", "automatic"])
        func `two of three nodes know that a service is unused`(placement: String) async throws {
            try await TestCluster.with(groups: 1, flags: ["--placement", placement]) { cluster in
                try cluster.kill9(3)
                try await backUp(cluster, through: cluster.url(1), failsWith: nil)
                #expect(try await cluster.queueGroups().isEmpty)
            }
        }

        @Test func `only half of the voters prove that a keyspace is absent`() {
            func proves(_ nodes: [UInt32], knowing: UInt32 = 0) -> Bool {
                KeyspaceEvidence.provesAbsence(
                    nodes.map {
                        KeyspaceEvidence(
                            node: NodeID($0), exists: $0 == knowing,
                            voters: [NodeID(1), NodeID(2), NodeID(3)])
                    })
            }
            #expect(proves([1, 2]))
            #expect(!proves([]) && !proves([1, 4, 5]) && !proves([1, 2, 4], knowing: 4))
        }
    }
}

import Foundation
import Testing

extension ProcessTests {
    @Suite("A cluster with manual placement outlives its founder")
    struct SuccessionProcessTests {
        @Test func `queues and locks begin on a node that has joined without the flag`()
            async throws
        {
            try await TestCluster.with(nodes: 2, founders: 1, groups: 1) { cluster in
                let arguments: [String] = cluster.arguments(2).filter {
                    $0 != "--placement" && $0 != "manual"
                }
                try await cluster.start(2, arguments: arguments)
                try await cluster.waitUntilReady()
                try await cluster.changeAll(#"{"add":[{"node":2}]}"#, on: 2)
                let left = try await cluster.leave(1, askedOf: 2)
                try #require(left.status == 200, "\(left.text)")
                let requests: [(path: String, body: String)] = [
                    ("/v1/queues/mail/enqueue", #"{"payload":1}"#),
                    ("/v1/locks/a/acquire", #"{"owner":"a","ttl_ms":60000}"#),
                ]
                for (path, body) in requests {
                    let answer = try await cluster.send(
                        .post, path + TestCluster.longQuery, to: 2, body: Array(body.utf8))
                    #expect(answer.status == 200, "\(answer.text)")
                }
                let voters: [String] = try await cluster.members(of: "kraft-locks.1", seenFrom: 2)
                #expect(voters == ["2:voter"])
            }
        }
    }
}

import Foundation
import KraftQueue
import Testing

extension ProcessTests {
    @Suite("Real nodes: backups and leases go on at another node")
    struct CommandFailoverTests {
        @Test func `a backup skips a node that isn't ready, and outlives one that stops`()
            async throws
        {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let ports: [UInt16] = [try cluster.httpPort(1)]
                let unready = try LoadBalancer(to: ports, refusing: "/readyz")
                defer { unready.stop() }
                let stopping = try LoadBalancer(
                    to: ports, refusing: "/backup?", stopsAtRefusal: true)
                defer { stopping.stop() }
                let urls: String = "\(unready.url),\(stopping.url),\(try cluster.url(1))"
                let folder: String = "\(cluster.directory)/backup"
                let (status, _, errors) = try await TestCluster.command(
                    ["backup", "--url", urls, "--to", folder], within: HangLimit.run)
                #expect(status == 0 && errors.contains("begins again"), "\(errors)")
                #expect(unready.answeredBytes == 0)
                #expect(FileManager.default.fileExists(atPath: folder + "/manifest.json"))
            }
        }

        @Test func `a lease waits on at the next node when its node stops`() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { living in
                let address: String = "127.0.0.1:\(try living.httpPort(1))"
                for _ in 1...2 {
                    try await TaskQueues(nodes: [address], timeout: .seconds(60))
                        .enqueue(JobRequest(7), to: "q")
                }
                try await TestCluster.with(nodes: 1, groups: 1) { stopping in
                    let nodes: [String] = ["127.0.0.1:\(try stopping.httpPort(1))", address]
                    let queues = try TaskQueues(nodes: nodes, timeout: .seconds(60))
                    async let jobs = queues.lease(from: "q", wait: .seconds(120))
                    async let command = TestCluster.command([
                        "queue", "lease", "q", "--wait-ms", "120000", "--url",
                        nodes.joined(separator: ","),
                    ])
                    // Lets the leases arrive. One that comes later fails over all the same.
                    try await Task.sleep(for: .milliseconds(500))
                    try stopping.process(1).send(signal: SIGTERM)
                    let (status, output, errors) = try await command
                    #expect(status == 0 && output.contains(#""payload":7"#), "\(errors)")
                    #expect(try await jobs.map(\.payload) == ["7"])
                }
            }
        }
    }
}

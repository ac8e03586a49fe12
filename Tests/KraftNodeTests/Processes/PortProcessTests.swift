import Foundation
import KraftHTTPClient
import KraftLoop
import KraftMultiRaft
import KraftSettings
import Logging
import Testing

@testable import struct KraftEngine.LogReport
@testable import kraft_node

extension ProcessTests {
    @Suite("Real nodes: ports at the start")
    struct PortProcessTests {
        /// An address that is reserved for documentation, so that no machine has it.
        private let absent = "203.0.113.77:0"

        @Test func `only a node that has run before waits for its ports`() async throws {
            try await TestCluster.with(nodes: 2, founders: 1, groups: 1) { cluster in
                func refuses(_ arguments: [String], _ words: String) async throws {
                    let ended = try await TestCluster.command(arguments)
                    #expect(ended.status == 64 && ended.errors.contains(words), "\(ended)")
                }
                func waits(_ flags: [String]) async throws {
                    try cluster.launch(1, arguments: cluster.arguments(1) + flags)
                    try await cluster.waitForLog("the node waits for its ports", of: 1)
                }
                try await refuses(cluster.arguments(1), "in use by another process")
                try cluster.kill9(1)
                try await cluster.start(2)
                let busy = cluster.peerAddress(2)
                for arguments in [
                    cluster.arguments(1) + ["--http", cluster.peerAddress(1)],
                    cluster.arguments(1, clusterID: "other") + ["--http", busy],
                    cluster.arguments(1, dataDirectory: cluster.dataFolder(3)) + [
                        "--http", absent,
                    ],
                ] {
                    try await refuses(arguments, "http: can't listen")
                }
                for flags in [["--listen", busy], ["--http", absent]] {
                    try await waits(flags)
                    #expect(try await cluster.terminate(1) == 0)
                }
                try await waits(["--redis", busy])
                try cluster.kill9(2)
                #expect(try await cluster.process(1).line(startingWith: "ready ").hasSuffix(busy))
            }
        }

        @Test func `a node that has waited in vain ends with 69`() async throws {
            let settings = try NodeSettings([
                SettingsLayer(flags: [(.listen, absent), (.http, "127.0.0.1:0")])
            ]) {
                _ in kraft_node.KnownFolder(owner: .init(node: 1, clusterID: "shop"))
            }
            let check = PortCheck(
                settings: settings, logger: Logger(label: "test"), timeLimit: .zero)
            let failure = await #expect(throws: NodeFailure.self) { try await check.run() }
            #expect(failure?.exit.rawValue == 69)

            // The same holds if the port fails only when the node opens it.
            let remains = try Remains("kraft-ports")
            defer { remains.end() }
            let node = try KraftMultiRaft(
                KraftConfiguration(node: 1, dataDirectory: remains.folder + "/1", listen: absent))
            let late = try await #require(throws: KraftError.self) { try await node.start() }
            await node.shutdown()
            #expect(check.failure(afterCheck: late).exit.rawValue == 69)
            let free = try NodeSettings([
                SettingsLayer(flags: [(.listen, "127.0.0.1:0"), (.http, "127.0.0.1:0")])
            ]) {
                _ in kraft_node.KnownFolder(owner: .init(node: 1, clusterID: "shop"))
            }
            let other = PortCheck(settings: free, logger: Logger(label: "test"))
            #expect(other.failure(afterCheck: KraftError(.configuration, "x")).exit.rawValue == 64)
        }

        @Test func `a port without a host takes both families`() async throws {
            let hasIPv6 = (try? PortProbe(NetworkAddress(host: "::1", port: 0))) != nil
            let flags = ["--http", ":0"]
            try await TestCluster.with(nodes: 1, groups: 1, flags: flags, started: []) { cluster in
                try await cluster.start(1, environment: ["KRAFT_INSECURE": "1"])
                for host in ["127.0.0.1"] + (hasIPv6 ? ["[::1]"] : []) {
                    let request = HTTPClientRequest(
                        .get, "http://\(host):\(try cluster.httpPort(1))/healthz")
                    #expect(
                        try await HTTPClient.shared.send(request, timeout: HangLimit.step).status
                            == 200)
                }
            }
        }
    }
}

import Foundation
import KraftSeeds
import Testing

@testable import kraft_node

extension ProcessTests {
    @Suite("Real nodes and raw bytes")
    struct RawBytesTests {
        private static let requests: [[UInt8]] = [
            "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n",
            "PUT /v1/kv/fuzz?if_version=0 HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nvalue",
            "POST /v1/kv/fuzz/append HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
                + "3\r\nabc\r\n10;x=y\r\n0123456789abcdef\r\n0\r\nTrailer: t\r\n\r\n",
            "POST /v1/groups/kv-0/transfer HTTP/1.1\r\nHost: x\r\nContent-Length: 8\r\n"
                + "Content-Type: application/json\r\n\r\n{\"to\":1}",
            "PUT /v1/kv/fuzz HTTP/1.1\r\nHost: x\r\nKraft-Session: 0123456789abcdef-60000\r\n"
                + "Kraft-Sequence: 1\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\na",
            "DELETE /v1/kv/fuzz HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "GET /v1/kv/%66%75 HTTP/1.1\r\nHost:\r\n\r\n",
        ].map { Array($0.utf8) }

        private static func rounds(_ count: Int) -> FuzzRounds {
            FuzzRounds(count, environment: ProcessInfo.processInfo.environment)
        }

        private static let commands: [[UInt8]] = [
            "*3\r\n$3\r\nSET\r\n$4\r\nfuzz\r\n$5\r\nvalue\r\n",
            "*2\r\n$3\r\nGET\r\n$4\r\nfuzz\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n",
            "*5\r\n$3\r\nSET\r\n$4\r\nfuzz\r\n$1\r\n1\r\n$2\r\nPX\r\n$3\r\n100\r\n",
            "*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n*1\r\n$6\r\nDBSIZE\r\n", "SCAN 0 MATCH f* COUNT 5\r\n",
            "*1000000\r\n$1\r\nx\r\n", "*2\r\n$3\r\nGET\r\n$536870912\r\nabc", "QUIT\r\n",
            "SET fuzz \"a\\x00b\" EX 5\r\nKEYS [a-\r\n",
        ].map { Array($0.utf8) }

        @Test("whatever a client sends, the node serves the others, and gives back what it took")
        func httpPort() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                try await bother(cluster, port: cluster.httpPort(1), with: RawBytesTests.requests)
            }
        }

        @Test("whatever Redis clients send, the node serves others, and gives back what it took")
        func redisPort() async throws {
            let flags = RedisProcessTests.redis
            try await TestCluster.with(nodes: 1, groups: 2, flags: flags) { cluster in
                try await bother(
                    cluster, port: cluster.redisPort(1), with: RawBytesTests.commands)
            }
        }

        /// Sends spoilt requests over many connections, and checks that the node serves others.
        private func bother(
            _ cluster: TestCluster, port: UInt16, with requests: [[UInt8]]
        ) async throws {
            let process = try cluster.process(1).process.processIdentifier
            #expect(try await cluster.put("k", "v", to: 1).status == 200)
            let filesBefore = openFiles(of: process)
            for seed in RawBytesTests.rounds(400).seeds {
                var mutator = ByteMutator(seed: seed)
                let socket = try RawSocket(port: port)
                // Several one behind the other, of which most are spoilt.
                for _ in 0..<mutator.random.number(in: 1...4) {
                    var bytes = mutator.random.pick(requests)
                    if mutator.random.chance(800) { mutator.mutate(&bytes, others: requests) }
                    socket.write(bytes)
                }
                // Some wait for an answer's first bytes, some are gone at once.
                if mutator.random.chance(50) {
                    socket.endWriting()
                    _ = socket.readToEnd(limit: 1)
                }
                guard seed % 40 == 0 else { continue }
                let answer = try await cluster.put("k\(seed)", "v", to: 1)
                try #require(answer.status == 200, "\(FuzzRounds.reproduction(seed))")
            }
            #expect(try await cluster.put("k", "w", to: 1).status == 200)
            #expect(try await cluster.get("k", from: 1).text == "w")
            _ = try await eventually("the connections to be closed") {
                openFiles(of: process) <= filesBefore + 8 ? true : nil
            }
        }

        @Test(
            "2,000 clients that send half a request, too much or nothing don't disturb the others")
        func crowd() async throws {
            try await TestCluster.with(flags: TestCluster.slowElections) { cluster in
                let port = try cluster.httpPort(1)
                let process = try cluster.process(1).process.processIdentifier
                let filesBefore = openFiles(of: process)
                let socketsBefore = sockets(of: process)
                let beginnings = [
                    "", "PUT /v1/kv/a HT", "PUT /v1/kv/a HTTP/1.1\r\nContent-Length: 9\r\n\r\nabc",
                    "POST /v1/kv/a/append HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nab",
                ]
                var clients: [RawSocket] = []
                for number in 0..<2_000 {
                    let client = try RawSocket(port: port)
                    client.write(beginnings[number % beginnings.count])
                    clients.append(client)
                }
                // A client is connected before the node has accepted it.
                _ = try await eventually("all clients to be accepted") {
                    sockets(of: process).subtracting(socketsBefore).count >= 2_000 ? true : nil
                }
                #expect(try await cluster.put("k", "v", to: 1).status == 200)
                #expect(try await cluster.get("k", from: 2).text == "v")

                // One byte after the other is as good as all at once.
                let slow = clients[1]
                for byte in "TP/1.1\r\nContent-Length: 2\r\n\r\nhi".utf8 {
                    slow.write([byte])
                }
                let answer = String(decoding: slow.readToEnd(limit: 12).bytes, as: UTF8.self)
                #expect(answer.hasPrefix("HTTP/1.1 200"))

                // Who sends nothing more still gets all its answers, then the end.
                let half = try RawSocket(port: port)
                half.write(
                    "PUT /v1/kv/b HTTP/1.1\r\nContent-Length: 1\r\n\r\nbGET /v1/kv/b HTTP/1.1\r\n\r\n"
                )
                half.endWriting()
                let (answers, isClosed) = half.readToEnd()
                #expect(isClosed && answers.last == UInt8(ascii: "b"))

                // A chunked body doesn't say its length, so it is cut at the limit.
                let greedy = try RawSocket(port: port)
                greedy.write("PUT /v1/kv/c HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n")
                let part =
                    Array("10000\r\n".utf8) + [UInt8](repeating: 7, count: 65_536) + [13, 10]
                for _ in 0..<200 where !greedy.write(part) { break }
                let refusal = String(decoding: greedy.readToEnd(limit: 12).bytes, as: UTF8.self)
                #expect(refusal.hasPrefix("HTTP/1.1 413"))

                clients = []
                _ = try await eventually("the connections to be closed") {
                    openFiles(of: process) <= filesBefore + 16 ? true : nil
                }
            }
        }

        @Test("clients don't take the files that a node needs for its data")
        func fewFiles() async throws {
            let flags = RedisProcessTests.redis
            try await TestCluster.with(nodes: 1, groups: 1, flags: flags, started: []) { cluster in
                try await cluster.start(1, openFiles: 400)
                try await cluster.waitUntilReady()
                let port = try await cluster.redisPort(1)
                var clients: [RawSocket] = []
                func ping(_ number: Int) -> Bool {
                    RedisProcessTests.ask(
                        clients[number], RedisProcessTests.command("PING"))
                        == Array("+PONG\r\n".utf8)
                }
                // Nobody makes room for others who has sent a command.
                for number in 0..<67 {
                    clients.append(try RawSocket(port: port))
                    #expect(ping(number))
                }
                for _ in 0..<233 { clients.append(try RawSocket(port: port)) }
                let process = try cluster.process(1).process.processIdentifier
                // The first 67 are served, the next ones are told why they aren't, and the others wait.
                // 50 descriptors are spare ones.
                _ = try await eventually("clients to be accepted") {
                    openFiles(of: process) > 130 ? true : nil
                }
                #expect(ping(0))
                let (refusal, isClosed) = clients[70].readToEnd()
                #expect(isClosed)
                #expect(refusal == Array("-ERR max number of clients reached\r\n".utf8))
                #expect(try await cluster.put("k", "v", to: 1).status == 200)
                #expect(openFiles(of: process) < 200)
            }
        }

        @Test("clients that say nothing don't keep others out")
        func idleCrowd() async throws {
            let flags = RedisProcessTests.redis
            try await TestCluster.with(nodes: 1, groups: 1, flags: flags, started: []) { cluster in
                try await cluster.start(1, openFiles: 400)
                try await cluster.waitUntilReady()
                var clients: [RawSocket] = []
                /// Each port takes 72.
                func join(_ port: UInt16, saying request: String) throws -> RawSocket {
                    for _ in 0..<72 { clients.append(try RawSocket(port: port)) }
                    let last = try RawSocket(port: port)
                    last.write(request)
                    return last
                }
                let web = try join(
                    cluster.httpPort(1), saying: "GET /healthz HTTP/1.1\r\n\r\n")
                let redis = try join(try await cluster.redisPort(1), saying: "PING\r\n")
                for (last, beginning) in [(web, "HTTP/1.1 200"), (redis, "+PONG")] {
                    _ = try await eventually("the last client to get its answer") {
                        let answer = last.readToEnd(limit: beginning.utf8.count).bytes
                        return answer.starts(with: beginning.utf8) ? true : nil
                    }
                }
                withExtendedLifetime(clients) {}
            }
        }

        @Test("long commands that are never finished have a common limit")
        func unfinishedCommands() async throws {
            let flags = RedisProcessTests.redis
            try await TestCluster.with(nodes: 1, groups: 1, flags: flags) { cluster in
                let port = try await cluster.redisPort(1)
                let value = [UInt8](repeating: 7, count: 1_000_000)
                let argument = Array("$1000000\r\n".utf8) + value + [13, 10]
                var clients: [RawSocket] = []
                // Together they send more than 300 MB.
                for _ in 0..<45 {
                    let client = try RawSocket(port: port)
                    client.write("*9\r\n$4\r\nMSET\r\n")
                    for _ in 0..<7 where !client.write(argument) { break }
                    clients.append(client)
                }
                // The limit of 256 MiB has room for 38. Which ones stay depends on the order in
                // which the node reads.
                let observer = try RawSocket(port: port)
                _ = try await eventually("the clients beyond the limit to be disconnected") {
                    let answer = RedisProcessTests.ask(
                        observer, RedisProcessTests.command("INFO", "clients"))
                    let text = String(decoding: answer, as: UTF8.self)
                    let count = text.firstMatch(of: /connected_clients:(\d+)/).flatMap { Int($0.1) }
                    return (2...38 + 1).contains(count ?? 0) ? true : nil
                }
                #expect(try await cluster.put("k", "v", to: 1).status == 200)

                clients = []
                _ = try await eventually("the memory to be given back") {
                    let socket = try RawSocket(port: port)
                    socket.write("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n")
                    return RedisProcessTests.ask(socket, argument) == Array("+OK\r\n".utf8)
                        ? true : nil
                }
            }
        }

        @Test("corrupt handshakes and frames on the peer port disturb no node")
        func peerPort() async throws {
            try await TestCluster.with { cluster in
                let samples: [[UInt8]] = [
                    [0x4B, 0x52, 1, 1, 60, 0, 0, 0] + Array(repeating: 7, count: 72),
                    [0x4B, 0x52, 1, 3, 255, 255, 255, 255, 0, 0, 0, 0], Array("KRFT".utf8),
                    RawBytesTests.requests[0],
                ]
                for seed in RawBytesTests.rounds(150).seeds {
                    var mutator = ByteMutator(seed: seed)
                    var bytes = mutator.random.pick(samples)
                    mutator.mutate(&bytes, others: samples)
                    let place = mutator.random.below(3)
                    try RawSocket(port: cluster.ports[place]).write(bytes)
                    guard seed % 30 == 0 else { continue }
                    let answer = try await cluster.put("k\(seed)", "v", to: 1 + place)
                    try #require(answer.status == 200, "\(FuzzRounds.reproduction(seed))")
                }
                try await cluster.waitUntilHealthy()
            }
        }

        private func openFiles(of process: Int32) -> Int {
            let entries = try? FileManager.default.contentsOfDirectory(
                atPath: "/proc/\(process)/fd")
            return entries?.count ?? 0
        }

        /// Their names, because a count would also change when the node closes some other file.
        private func sockets(of process: Int32) -> Set<String> {
            let (files, folder) = (FileManager.default, "/proc/\(process)/fd")
            let names = ((try? files.contentsOfDirectory(atPath: folder)) ?? []).compactMap {
                try? files.destinationOfSymbolicLink(atPath: "\(folder)/\($0)")
            }
            return Set(names.filter { $0.hasPrefix("socket:") })
        }
    }
}

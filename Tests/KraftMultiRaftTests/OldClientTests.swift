import Foundation
import KraftHarness
import KraftMultiRaft
import Testing

@Suite(.hangLimit) struct OldClientTests {
    @Test func `an old client is refused at its hello, and told what to do`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) { $0.clientListen = "127.0.0.1:0" }
            _ = try await kraft.keyspace("accounts", .hash(groups: 1)) { Accounts() }
            let address: String = try #require(kraft.clientAddress)
            let port: UInt16 = try #require(UInt16(address.drop { $0 != ":" }.dropFirst()))
            let descriptor: Int32 = try #require(Loopback.connect(to: port, timeoutSeconds: 60))
            let socket = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)

            var hello = ClientHello(clusterID: "kraft")
            hello.marksQueries = nil
            var frame = ByteWriter()
            ClientFrames.write(1, try #require(ByteWriter.bytes(of: hello)), into: &frame)
            try socket.write(contentsOf: frame.bytes)

            // The read ends when the node closes the connection.
            let answer: Data = try #require(try socket.readToEnd())
            for remedy in ["Upgrade the client to 0.8.0", "stop all nodes and clients"] {
                #expect(answer.range(of: Data(remedy.utf8)) != nil)
            }
        }
    }
}

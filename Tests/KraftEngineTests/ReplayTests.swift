import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// Somebody between two nodes keeps what they say, and says it again on another connection.
@Suite("Bytes of an old connection that come again")
struct ReplayTests {
    /// A cluster in which `from` has forwarded a write, command 7, to `to`, who leads; and all that it
    /// has said to it.
    private static func recorded(
        from: Int, to: Int
    ) throws -> (cluster: TestNet, bytes: [UInt8]) {
        let cluster = try TestNet(3)
        var bytes: [UInt8] = []
        cluster.tamper = { speaker, listener, said in
            if (speaker, listener) == (cluster.nodes[from].id, cluster.nodes[to].id) {
                bytes += said
            }
        }
        try #require(cluster.lead(to))
        try #require(cluster.write(7, on: from))
        cluster.run(for: .seconds(1))
        cluster.tamper = nil
        return (cluster, bytes)
    }

    private func expectOneEffect(in cluster: TestNet) {
        for node in cluster.nodes { #expect(node.machine.ids == [7], "node \(node.id)") }
    }

    @Test("a dialler's bytes have no effect on a new connection, and don't end the living one")
    func dialler() throws {
        let (cluster, bytes) = try ReplayTests.recorded(from: 0, to: 1)
        let living = cluster.link(0, 1)
        let link = cluster.connect(to: 1)
        cluster.send(bytes, on: link)
        cluster.run(for: .seconds(8))
        expectOneEffect(in: cluster)
        #expect(!cluster.links[link].isOpen)
        #expect(cluster.link(0, 1) == living)
    }

    @Test("a node that dials doesn't take old bytes of the other for its answer")
    func acceptor() throws {
        let (cluster, bytes) = try ReplayTests.recorded(from: 1, to: 0)
        let living = try #require(cluster.link(0, 1))
        var isAnswered = false
        cluster.isToAnswer = { from, to in
            defer { if (from, to) == (1, 2) { isAnswered = true } }
            return (from, to) == (1, 2) && !isAnswered
        }
        cluster.close(living)
        try #require(cluster.run(atMost: .seconds(5)) { isAnswered })
        let link = cluster.links.count - 1
        cluster.send(bytes, on: link)
        cluster.run(for: .seconds(1))
        expectOneEffect(in: cluster)
        #expect(!cluster.links[link].isOpen)
        let isBack = cluster.run(atMost: .seconds(8)) { cluster.link(0, 1) != nil }
        #expect(isBack)
        expectOneEffect(in: cluster)
    }

    @Test("an old hello alone ends no living connection")
    func helloAlone() throws {
        let (cluster, bytes) = try ReplayTests.recorded(from: 0, to: 1)
        let living = cluster.link(0, 1)
        let count = bytes.withUnsafeBytes { StandardWireFormat().parse($0)?.bodyCount ?? 0 }
        let hello = Array(bytes.prefix(StandardWireFormat().headerSize + count))
        for _ in 0..<3 {
            cluster.send(hello, on: cluster.connect(to: 1))
            cluster.run(for: .seconds(1))
            #expect(cluster.link(0, 1) == living)
        }
        cluster.run(for: .seconds(8))
        #expect(cluster.link(0, 1) == living)
        expectOneEffect(in: cluster)
    }
}

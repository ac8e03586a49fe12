import Foundation
import KraftLoop
import Testing

@testable import KraftEngine
@testable import KraftMultiRaft

@Suite(.hangLimit) struct FormatProbingTests {
    /// Stands for peers that answer each hello in one format, or never.
    private final class Peers: Transport, @unchecked Sendable {
        private let format: FormatVersion?
        private var loop: (any TransportLoop)?
        private var delegate: (any TransportDelegate)?

        init(format: FormatVersion?) { self.format = format }

        func start(listen address: String, loop: any TransportLoop, delegate: any TransportDelegate)
            -> String
        {
            (self.loop, self.delegate) = (loop, delegate)
            return address
        }

        func connect(_ connection: ConnectionID, to address: String) {
            guard format != nil else { return }
            loop?.schedule { self.delegate?.transportConnected(connection) }
        }

        func send(_ block: Block, on connection: ConnectionID) {
            let wire = StandardWireFormat()
            let body = Array(block.bytes.dropFirst(wire.headerSize))
            guard let format, let asked = body.withUnsafeBytes(Hello.decode) else { return }
            let answer = Hello(
                formats: format...format, clusterID: asked.clusterID, node: asked.expected,
                expected: asked.node, boot: 1)
            let binding = ConnectionNonces(dialler: asked.nonce).answer
            let frame = wire.frame(.hello, answer.encoded(), binding: binding)
            let bytes = withExtendedLifetime(frame) { Array(frame.bytes) }
            loop?.schedule {
                bytes.withUnsafeBytes { self.delegate?.transportReceived(connection, $0) }
            }
        }

        func flush() {}
        func close(_ connection: ConnectionID) {}
        func stop() { delegate = nil }
    }

    /// Gives node 1 the folder of a node that has started once in format 7.
    private func makeOlderFolder(in cluster: TestCluster) throws -> FileLogDirectory {
        let configuration = try cluster.configuration(1)
        let folder = Folder(configuration.dataDirectory)
        try folder.make()
        var directory = try FileLogDirectory(dataFolder: folder)
        let recovered = try LogRecovery.recover(
            &directory, node: 1, clusterID: configuration.clusterID, limits: configuration.log,
            seed: 1, newest: FormatVersion(7))
        let epochs = BootEpochs(recovered, of: configuration.engine, boot: 9, now: .zero)
        var log = SharedLog(
            recovered: recovered, node: 1, clusterID: configuration.clusterID,
            bootEpoch: epochs.current, limits: configuration.log, seed: 2)
        let payload = try #require(ByteWriter.bytes(of: epochs.record))
        let header = RecordHeader(
            kind: .boot, payloadCount: payload.count, group: GroupID(0), index: .zero, term: .zero,
            count: 0)
        _ = log.append(header) { $0.copyMemory(from: payload, byteCount: payload.count) }
        let taken = log.takeWrite()
        let write = try #require(taken)
        try write.pieces.flatMap { Array($0.block.bytes($0.range)) }.withUnsafeBytes {
            try directory.rewrite(segment: write.segment, offset: write.offset, $0)
        }
        return directory
    }

    @Test func `a node raises its folder only when its older peers have stopped`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let directory = try makeOlderFolder(in: cluster)
            let headers = try directory.checkedHeaders()
            let error = await #expect(throws: KraftError.self) {
                try await cluster.start(1) {
                    $0.makeTransport = { Peers(format: FormatVersion(7)) }
                }
            }
            #expect(error?.message.hasSuffix(KraftError.upgradeRemedies) == true)
            #expect(try directory.checkedHeaders() == headers)

            let kraft = try await cluster.start(1) { $0.makeTransport = { Peers(format: nil) } }
            #expect(await kraft.status().format == .oldest)
            #expect(try directory.checkedHeaders().count > headers.count)
        }
    }
}

import Foundation
import KraftKeyspaces
import KraftSeeds
import Testing

@Suite struct ClientFramesTests {
    private static let limit = 1_000

    private func stream(_ contents: [[UInt8]]) -> [UInt8] {
        var writer = ByteWriter()
        for (number, content) in contents.enumerated() {
            ClientFrames.write(UInt64(number), content, into: &writer)
        }
        return writer.bytes
    }

    /// What is read if the bytes arrive in parts of this size, and whether the stream was broken.
    private func read(_ stream: [UInt8], by size: Int) -> (contents: [[UInt8]], isBroken: Bool) {
        var frames = ClientFrames(sizeLimitBytes: ClientFramesTests.limit)
        var contents: [[UInt8]] = []
        for start in stride(from: 0, to: stream.count, by: size) {
            stream[start..<min(start + size, stream.count)].withUnsafeBytes { frames.receive($0) }
            do {
                while let message = try frames.next() { contents.append(message.content) }
            } catch {
                return (contents, true)
            }
        }
        return (contents, false)
    }

    @Test(arguments: [1, 3, 12, 50, 1_000])
    func `messages arrive whole, however the stream is cut`(size: Int) {
        let contents: [[UInt8]] = [[], [1], Array(repeating: 7, count: 992), [2, 3]]
        let found = read(stream(contents), by: size)
        #expect(found.contents == contents && !found.isBroken)
    }

    @Test func `an impossible length ends the stream`() {
        for length in [0, 7, 1_001, UInt32.max] as [UInt32] {
            var writer = ByteWriter()
            writer.write(length)
            writer.write(UInt64(1))
            #expect(read(writer.bytes, by: 4).isBroken, "\(length)")
        }
    }

    @Test func `it knows whether the rest of a message is still to come`() throws {
        let bytes = stream([[1, 2, 3]])
        var frames = ClientFrames(sizeLimitBytes: ClientFramesTests.limit)
        #expect(!frames.isWaitingForMore)
        bytes[..<5].withUnsafeBytes { frames.receive($0) }
        let early = try frames.next()?.content
        #expect(early == nil && frames.isWaitingForMore)
        bytes[5...].withUnsafeBytes { frames.receive($0) }
        let content = try frames.next()?.content
        #expect(content == [1, 2, 3])
        #expect(!frames.isWaitingForMore)
    }

    @Test func `no bytes make the other side trap`() throws {
        let group = try #require(GroupName("sums.1"))
        let work: [KeyspaceRequest.Work] = [
            .claims, .track, .open(session: 1), .division, .clientAddress, .nodes,
            .propose(command: [1, 2, 3], session: 1, sequence: 2, epoch: 3),
            .read(query: [1], freshness: .bounded(milliseconds: 5), epoch: 1),
        ]
        var samples = work.map { work in
            ByteWriter.bytes(of: KeyspaceRequest(group, work, timeout: .seconds(1))) ?? []
        }
        samples.append(ByteWriter.bytes(of: ClientHello(clusterID: "kraft")) ?? [])
        let welcome = ClientWelcome(requestSizeLimitBytes: 1_000)
        samples.append(ByteWriter.bytes(of: welcome) ?? [])
        let refusal = KeyspaceAnswer(KraftError(.conflict, "no", leader: 2))
        samples.append(ByteWriter.bytes(of: NodeAnswer(refusal, leader: 1)) ?? [])
        samples.append(ByteWriter.bytes(of: [ClientAddress(1, "127.0.0.1:1")]) ?? [])
        samples.append(ByteWriter.bytes(of: KeyDivision.range(borders: ["a", "b"])) ?? [])
        #expect(samples.allSatisfy { !$0.isEmpty })
        FuzzRounds(20_000, environment: ProcessInfo.processInfo.environment).run { mutator in
            var bytes = stream([mutator.random.pick(samples), mutator.random.pick(samples)])
            mutator.mutate(&bytes, others: samples)
            for content in read(bytes, by: mutator.random.number(in: 1...300)).contents {
                _ = ByteReader.value(ClientHello.self, of: content, as: .reply)
                _ = ByteReader.value(ClientWelcome.self, of: content, as: .reply)
                _ = ByteReader.value(KeyspaceRequest.self, of: content, as: .command)
                _ = ByteReader.value(NodeAnswer.self, of: content, as: .reply)
                _ = ByteReader.value([ClientAddress].self, of: content, as: .reply)
                let division = ByteReader.value(KeyDivision.self, of: content, as: .reply)
                if let division { _ = try? KeyspaceTable("sums", division) }
            }
        }
    }
}

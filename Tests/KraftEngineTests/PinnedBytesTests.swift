import RaftCore
import Testing

@testable import KraftEngine

/// Released nodes read and write these bytes. A change that fails here needs a new format, and
/// leaves these as they are. Checksums of further samples go at the end.
@Suite("The bytes of released formats")
struct PinnedBytesTests {
    private func checksum(_ samples: [[UInt8]]) -> UInt64 {
        Array(samples.joined()).withUnsafeBytes { LogFormat.checksum($0, seed: 0) }
    }

    private func encoded(_ value: some BinaryCodable) -> [UInt8] {
        var writer = ByteWriter()
        value.encode(into: &writer)
        return writer.bytes
    }

    @Test("Messages and frames of format 3")
    func wire() throws {
        var hello = WireSamples.hello
        hello.formats = FormatVersion(2)...FormatVersion(3)
        var messages = WireSamples.messages.filter { $0[0] & 0x7F <= MessageTag.folders.rawValue }
        // The pinned checksum includes message 19, which no node of format 8 sends.
        let position = try #require(
            messages.firstIndex { $0[0] == MessageTag.readIndexReply.rawValue })
        messages.insert([19, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0], at: position)
        let binding = ConnectionNonces(dialler: 1, acceptor: 2).fromDialler
        let frame = WireSamples.frame(.hello, hello.encodedAsInFormat3, binding: binding)
        #expect(checksum(messages) == 13_608_158_530_278_804_465)
        #expect(checksum([frame]) == 1_898_500_322_309_293_565)
    }

    @Test("Segments and records of format 3")
    func disk() throws {
        var memory = LogMemory()
        _ = try LogRecovery.recover(
            &memory, node: 1, clusterID: "test", limits: LogUnderTest.limits, seed: 1,
            newest: FormatVersion(3))
        var log = try LogUnderTest(memory: memory)
        log.createGroup()
        log.add(.entries, WireSamples.entries, index: 1, term: 1, count: 10)
        log.add(
            .checkpoint, encoded(try #require(WireSamples.checkpoint)), index: 1, term: 1, count: 0)
        log.add(.nodeLists, encoded(WireSamples.nodeLists), index: 0, term: 0, count: 0)
        log.write()
        #expect(
            checksum(log.memory.segments.sorted { $0.key < $1.key }.map(\.value))
                == 8_050_952_519_236_307_403)
    }
}

import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Fuzz: snapshots")
struct SnapshotFuzzTests {
    @Test("a snapshot comes out of its file as it went in, in whatever portions")
    func portions() throws {
        try WireSamples.rounds(2_000).run { mutator in
            let sample = mutator.random.pick(SnapshotSample.all)
            var stream = SnapshotStream(sample.name)
            guard try feed(sample.file, to: &stream, &mutator), stream.isWhole else {
                throw FuzzFinding("a sound file is refused", mutator.seed)
            }
            if stream.engineState != sample.state {
                throw FuzzFinding("another engine state", mutator.seed)
            }
        }
    }

    @Test("a corrupt file is refused, or is unchanged")
    func files() throws {
        let files = SnapshotSample.all.map(\.file)
        try WireSamples.rounds(100_000).run { mutator in
            let sample = mutator.random.pick(SnapshotSample.all)
            var bytes = sample.file
            mutator.mutate(&bytes, others: files)
            var stream = SnapshotStream(sample.name)
            let isSound = try feed(bytes, to: &stream, &mutator) && stream.isWhole
            if isSound != (bytes == sample.file) {
                throw FuzzFinding(
                    isSound ? "a spoilt file is believed" : "a sound file is refused", mutator.seed)
            }
        }
    }

    private func feed(
        _ bytes: [UInt8], to stream: inout SnapshotStream, _ mutator: inout ByteMutator
    ) throws -> Bool {
        var offset = 0
        while offset < bytes.count {
            let size = min(bytes.count - offset, mutator.random.number(in: 1...200))
            var isRefused = false
            bytes[offset..<(offset + size)].withUnsafeBytes { part in
                do throws(SnapshotDecoder.Damage) {
                    try stream.receive(part)
                } catch { isRefused = true }
            }
            if isRefused { return false }
            offset += size
        }
        return true
    }

    @Test("a corrupt engine state is refused, or decoded exactly as it stands")
    func engineStates() throws {
        let withRules = SnapshotSample.statesOfFormat5.map { SnapshotSample.bytes(of: $0) }
        let states = SnapshotSample.all.map(\.state) + withRules
        let position = EntryPosition(index: LogIndex(9), term: Term(2))
        try WireSamples.rounds(100_000).run { mutator in
            var bytes = mutator.random.pick(states)
            mutator.mutate(&bytes, others: states)
            let state = bytes.withUnsafeBytes { try? EngineState.decode($0, at: position) }
            guard let state else { return }
            var writer = ByteWriter()
            state.encode(into: &writer)
            if writer.bytes != bytes {
                throw FuzzFinding("it was read from other bytes", mutator.seed)
            }
            if state.configuration.index > position.index {
                throw FuzzFinding("members of a later entry", mutator.seed)
            }
        }
    }

    @Test("names of files are exactly those that are written")
    func names() {
        let name = SnapshotSample.all[0].name
        #expect(SnapshotName(fileName: name.fileName) == name)
        for other in ["", ".snap", name.fileName + ".snap", "x" + name.fileName] {
            #expect(SnapshotName(fileName: other) == nil)
        }
    }
}

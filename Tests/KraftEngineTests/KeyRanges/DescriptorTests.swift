import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite struct DescriptorTests {
    private static let all = KeyPart(allOf: .key)
    private static func keys(from start: UInt8, to end: UInt8? = nil) -> KeyPart {
        KeyPart(.key, from: [start], to: end.map { [$0] })!
    }
    private static let giver = HandOverID(giver: GroupID(7), epoch: Epoch(5))

    @Test func `a split divides the keys between two groups at the next epoch`() throws {
        var parent = Descriptor(owned: DescriptorTests.all, epoch: Epoch(3))
        let child = try parent.split(off: DescriptorTests.keys(from: 9), at: Epoch(3))
        #expect(child.owned == DescriptorTests.keys(from: 9))
        #expect(parent.owned == KeyPart(.key, from: [], to: [9]))
        #expect(child.epoch == Epoch(4) && parent.epoch == Epoch(4))
    }

    @Test func `a cut at another epoch, of foreign keys or during a hand-over changes nothing`() {
        var group = Descriptor(owned: DescriptorTests.keys(from: 5), epoch: .first)
        let before = group
        func rejection(_ part: KeyPart, _ epoch: Epoch) -> Descriptor.Rejection? {
            do throws(Descriptor.Rejection) {
                _ = try group.split(off: part, at: epoch)
                return nil
            } catch { return error }
        }
        #expect(rejection(DescriptorTests.keys(from: 6), Epoch(2)) == .stale)
        #expect(rejection(DescriptorTests.keys(from: 4, to: 7), .first) == .notOwned)
        #expect(rejection(KeyPart(noneOf: .key), .first) == .notOwned)
        #expect(rejection(KeyPart(allOf: .hash), .first) == .notOwned)
        #expect(group == before)
        _ = try? group.give(
            DescriptorTests.keys(from: 8), by: GroupID(1), at: .first, to: GroupID(2), at: .first,
            version: 0)
        #expect(rejection(DescriptorTests.keys(from: 6, to: 7), Epoch(2)) == .busy)
    }

    @Test func `versions rise when keys come from a group with a longer log`() throws {
        var group = Descriptor(owned: KeyPart(noneOf: .key), epoch: .first)
        _ = try group.stage(0, of: DescriptorTests.giver, stream: Term(1), at: .first)
        let answer = group.absorb(
            DescriptorTests.all, DescriptorTests.giver, stream: Term(1), pieceCount: 1,
            version: 1_000, index: LogIndex(20), at: .first)
        #expect(answer == .taken)
        #expect(group.versionBase + 21 > 1_000)
    }

    @Test func `descriptors are read back, and changed bytes are read as what they say`() throws {
        var giving = Descriptor(owned: KeyPart(allOf: .slots(64)), epoch: .first)
        try giving.give(
            KeyPart(.slots(64), from: KeyPart.position(of: 9))!, by: GroupID(1), at: .first,
            to: GroupID(2), at: Epoch(8), version: 77)
        var taking = Descriptor(owned: KeyPart(noneOf: .key), epoch: .first)
        _ = try taking.stage(0, of: DescriptorTests.giver, stream: Term(3), at: .first)
        var done = taking
        _ = done.absorb(
            DescriptorTests.keys(from: 1, to: 3), DescriptorTests.giver, stream: Term(3),
            pieceCount: 1, version: 9, index: LogIndex(4), at: .first)
        for descriptor in [giving, taking, done] {
            let bytes = DescriptorTests.bytes(of: descriptor)
            #expect(DescriptorTests.decoded(bytes) == descriptor)
            for place in bytes.indices {
                #expect(DescriptorTests.decoded(Array(bytes[..<place])) == nil)
                for bit in 0..<8 {
                    var changed = bytes
                    changed[place] ^= 1 << UInt8(bit)
                    guard let other = DescriptorTests.decoded(changed) else { continue }
                    #expect(DescriptorTests.bytes(of: other) == changed)
                }
            }
        }
    }

    private static func bytes(of descriptor: Descriptor) -> [UInt8] {
        var writer = ByteWriter()
        descriptor.encode(into: &writer)
        return writer.bytes
    }

    private static func decoded(_ bytes: [UInt8]) -> Descriptor? {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let descriptor = try? Descriptor(from: &reader), reader.remaining == 0 else {
                return nil
            }
            return descriptor
        }
    }
}

import RaftCore

@testable import KraftEngine
@testable import KraftTestKit

/// The log of a running `TestNode`. A `SimulatedDisk` can lose power and holds snapshots too. A
/// `LogMemory` is a value whose bytes a test can copy and change.
protocol TestDisk: LogDirectory {
    /// There is no space for another segment.
    var isFull: Bool { get }
    /// Returns false if the write doesn't fit into its segment.
    mutating func cache(_ write: LogWrite) -> Bool
    func sync(segment number: UInt64)
    /// Returns false if the segment can't be created.
    mutating func add(_ segment: SegmentPreparation) -> Bool
    func syncEntry(segment number: UInt64)
    mutating func remove(_ number: UInt64)
    func read(segment number: UInt64, offset: Int, count: Int) -> [UInt8]?
}

extension SimulatedDisk: TestDisk {
    var isFull: Bool { false }

    func cache(_ write: LogWrite) -> Bool {
        cache(Write(offset: write.offset, bytes: write.joinedBytes), segment: write.segment)
    }

    func add(_ segment: SegmentPreparation) -> Bool { add(segment, isEntryDurable: false) }
}

/// Every change is durable at once, so a sync has nothing to do.
extension LogMemory: TestDisk {
    mutating func cache(_ write: LogWrite) -> Bool {
        guard write.offset + write.byteCount <= segments[write.segment]?.count ?? 0 else {
            return false
        }
        perform(write)
        return true
    }

    func sync(segment number: UInt64) {}
    mutating func add(_ segment: SegmentPreparation) -> Bool { (try? prepare(segment)) != nil }
    func syncEntry(segment number: UInt64) {}
    mutating func remove(_ number: UInt64) { segments[number] = nil }

    func read(segment number: UInt64, offset: Int, count: Int) -> [UInt8]? {
        segments[number].map { Array($0.dropFirst(offset).prefix(count)) }
    }
}

extension LogWrite {
    var joinedBytes: [UInt8] {
        var bytes: [UInt8] = []
        for piece in pieces { bytes.append(contentsOf: piece.block.bytes(piece.range)) }
        return bytes
    }
}

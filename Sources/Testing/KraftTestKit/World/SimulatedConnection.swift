import KraftEngine

/// One connection between two nodes: two byte streams, each in order and with its own delay.
///
/// This is the simulator's model of TCP. It holds only state: `Simulation+Network.swift` moves the
/// bytes, and tells the engines. Times are simulated nanoseconds.
struct SimulatedConnection {
    /// Side 0 dialled, side 1 accepted. Stream s runs from side s to side 1 - s.
    var ends: [End]
    var streams = [Stream(), Stream()]
    var state = State.dialling
    var wasOpen = false
    /// The first bytes that each side sent, up to `SimulationOptions.Network.keptBytes`. They are
    /// kept so that they can be replayed on a later connection.
    var kept: [[UInt8]] = [[], []]
    /// Nobody accepted this connection. The dialler gets bytes that were sent on another one.
    var isAnsweredWithOldBytes = false
    /// When the dialler is told that the connection failed.
    var dialDeadline: UInt64

    /// The positions of a stream's sender and receiver.
    func nodes(ofStream side: Int) -> (from: Int, to: Int) {
        (ends[side].node, ends[1 - side].node)
    }

    enum State {
        case dialling, open
        /// Reset at some byte in flight. The bytes before it arrive, then nothing more.
        case dying
        /// Reset: no byte moves any more, though an end may not know it yet.
        case dead
    }

    struct End {
        var node: Int
        /// The number of the node's start in which this end was made.
        var bootEpoch: Int
        var id: ConnectionID
        /// The engine still uses this end: it hasn't closed it or seen it closed.
        var isKnown: Bool
        /// Blocks that the socket buffer has no room for yet. The hash reveals an engine that
        /// changes a block after sending it.
        var queue: [(block: Block, hash: UInt64)] = []
        /// Closed by its engine. The connection ends when `queue` is empty.
        var isClosing = false
    }

    /// The bytes in flight in one direction, in one buffer. They arrive in portions, each at its
    /// own time.
    struct Stream {
        /// Delivered bytes are removed from the buffer only when there are at least this many.
        private static let spentLimitBytes: Int = 2_048

        private var bytes: [UInt8] = []
        /// Bytes before this one have arrived.
        private var start: Int = 0
        private var portions: [Portion] = []
        /// Portions before this one have arrived.
        private var head = 0
        var lastArrival: UInt64 = 0
        /// A retry of the delivery is scheduled, because the receiver couldn't read everything.
        var isPolling = false

        var isEmpty: Bool { head == portions.count }
        var bytesInFlight: Int { bytes.count - start }
        var portionsInFlight: Int { portions.count - head }

        /// Adds a portion; one without bytes ends the stream. Returns when it arrives, which is
        /// never before an earlier one.
        mutating func append(
            _ portion: UnsafeRawBufferPointer, sent: UInt64, earliest: UInt64
        ) -> UInt64 {
            if start >= Stream.spentLimitBytes, start >= bytesInFlight {
                bytes.removeFirst(start)
                portions.removeFirst(head)
                (start, head) = (0, 0)
            }
            lastArrival = max(lastArrival, earliest)
            bytes.append(contentsOf: portion)
            portions.append(
                Portion(
                    count: portion.count, arrival: lastArrival, sent: sent, isEnd: portion.isEmpty))
            return lastArrival
        }

        /// Takes the portions that have arrived, until they have `limit` bytes. `lateCount` says
        /// how many of them took longer than `lateAfter`.
        mutating func take(
            arrivedBy time: UInt64, limit: Int, lateAfter: UInt64
        ) -> (bytes: ArraySlice<UInt8>, isEnd: Bool, lateCount: Int) {
            let first: Int = start
            var (isEnd, lateCount): (Bool, Int) = (false, 0)
            while !isEmpty, start - first < limit, portions[head].arrival <= time {
                isEnd = portions[head].isEnd
                if time - portions[head].sent > lateAfter { lateCount += 1 }
                start += portions[head].count
                head += 1
            }
            let taken: ArraySlice<UInt8> = bytes[first..<start]
            if isEnd { freeIfEmpty() }
            return (taken, isEnd, lateCount)
        }

        /// Frees the buffers, because the simulation keeps a connection even after it has ended.
        private mutating func freeIfEmpty() {
            if isEmpty { (bytes, start, portions, head) = ([], 0, [], 0) }
        }

        /// Drops what is in flight after the next `keep` portions. Returns how many bytes were
        /// lost.
        mutating func truncate(keep: Int) -> Int {
            let first = min(portions.count, head + keep)
            let lost = portions[first...].reduce(0) { $0 + $1.count }
            portions.removeSubrange(first...)
            bytes.removeLast(lost)
            freeIfEmpty()
            return lost
        }

        /// Drops what is in flight after the next `keep` bytes. Returns how many bytes were lost.
        mutating func truncate(keepBytes keep: Int) -> Int {
            var left = keep
            for index in head..<portions.count {
                let count = portions[index].count
                if count <= left {
                    left -= count
                    continue
                }
                let later: Int = truncate(keep: index - head + 1)
                portions[index].count = left
                bytes.removeLast(count - left)
                return count - left + later
            }
            return 0
        }

        /// Flips one bit in flight. Returns false if nothing is in flight.
        mutating func flip(bit: Int) -> Bool {
            guard bytesInFlight > 0 else { return false }
            bytes[start + bit / 8 % bytesInFlight] ^= 1 << UInt8(bit % 8)
            return true
        }
    }

    private struct Portion {
        var count: Int
        var arrival: UInt64
        var sent: UInt64
        /// The sender closed the stream. Nothing follows this portion.
        var isEnd: Bool
    }
}

/// The faults of the network path from one node to another, for all their connections.
struct SimulatedLink {
    var isCut = false
    /// Added to each delay.
    var extraDelay: UInt64 = 0
    /// How many bytes the receiver reads at once before it pauses; `.max` for all that there are.
    var readLimitBytes = Int.max

    var isFaulty: Bool { isCut || extraDelay > 0 || readLimitBytes < .max }
}

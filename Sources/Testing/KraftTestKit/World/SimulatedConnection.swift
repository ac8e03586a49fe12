import KraftEngine

/// One connection between two nodes: two byte streams, each in order and with its own delay.
struct SimulatedConnection {
    /// Side 0 dialled, side 1 accepted. Stream s runs from side s to side 1 - s.
    var ends: [End]
    var streams = [Stream(), Stream()]
    var state = State.dialling
    var wasOpen = false
    /// The first bytes that each side sent, up to `keptBytes`.
    var kept: [[UInt8]] = [[], []]
    /// Nobody accepted this connection. The dialler gets bytes that were sent on another one.
    var isAnsweredWithOldBytes = false
    /// When the dialler is told that the connection failed.
    var dialDeadline: UInt64

    enum State {
        case dialling, open
        /// Reset at some byte in flight. The bytes before it arrive, then nothing more.
        case dying
        /// Reset: no byte moves any more, though an end may not know it yet.
        case dead
    }

    struct End {
        var node: Int
        var life: Int
        var id: ConnectionID
        /// The engine still uses this end: it hasn't closed it or seen it closed.
        var isKnown: Bool
        /// Blocks that the connection has no room for yet, with their hashes.
        var queue: [(block: Block, hash: UInt64)] = []
        /// Closed by its engine. The connection ends when `queue` is empty.
        var isClosing = false
    }

    struct Stream {
        var portions: [Portion] = []
        /// Portions before this one have arrived.
        var head = 0
        var bytesInFlight = 0
        var lastArrival: UInt64 = 0
        var isPolling = false

        var isEmpty: Bool { head == portions.count }

        mutating func removeFirst() -> Portion {
            let portion = portions[head]
            head += 1
            bytesInFlight -= portion.bytes.count
            if head == portions.count {
                portions.removeAll(keepingCapacity: true)
                head = 0
            }
            return portion
        }

        /// Drops what is in flight after the next `keep` portions. Returns how many bytes were
        /// lost.
        mutating func truncate(keep: Int) -> Int {
            let first = min(portions.count, head + keep)
            let lost = portions[first...].reduce(0) { $0 + $1.bytes.count }
            portions.removeSubrange(first...)
            bytesInFlight -= lost
            return lost
        }

        /// Drops what is in flight after the next `keep` bytes. Returns how many bytes were lost.
        mutating func truncate(keepBytes keep: Int) -> Int {
            var left = keep
            for place in head..<portions.count {
                let count = portions[place].bytes.count
                if count <= left {
                    left -= count
                    continue
                }
                portions[place].bytes.removeSubrange(left...)
                portions[place].isEnd = false
                bytesInFlight -= count - left
                return count - left + truncate(keep: place - head + 1)
            }
            return 0
        }

        /// Flips one bit in flight. Returns false if nothing is in flight.
        mutating func flip(bit: Int) -> Bool {
            guard bytesInFlight > 0 else { return false }
            var left = bit / 8 % bytesInFlight
            for place in head..<portions.count {
                let count = portions[place].bytes.count
                if left < count {
                    portions[place].bytes[left] ^= 1 << UInt8(bit % 8)
                    return true
                }
                left -= count
            }
            return false
        }
    }

    struct Portion {
        var bytes: [UInt8]
        var arrival: UInt64
        var sent: UInt64 = 0
        /// The sender closed the stream. Nothing follows this portion.
        var isEnd = false
    }
}

/// One direction between two nodes.
struct SimulatedLink {
    var isCut = false
    /// Added to each delay.
    var extraDelay: UInt64 = 0
    /// How many bytes the receiver reads at once before it pauses; `.max` for all that there are.
    var readLimitBytes = Int.max

    var isFaulty: Bool { isCut || extraDelay > 0 || readLimitBytes < .max }
}

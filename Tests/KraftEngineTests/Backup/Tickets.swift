import KraftRouting
import RaftCore

@testable import KraftEngine

/// A state machine that gives each key an id from a counter, and remembers the key's version.
struct Tickets: KeyedStateMachine, BuiltInStateMachine, Codable, BinaryCodable {
    struct Ticket: Codable, Hashable, Sendable {
        var key: String
        var id: UInt64
        var version: UInt64
    }

    /// What a ticket counts as when the state is cut into slices.
    static let ticketSizeBytes = 32

    private(set) var all: [Ticket] = []
    private(set) var lastID: UInt64 = 0

    static func key(of command: String) -> [UInt8] { Array(command.utf8) }
    static func key(of query: UInt64) -> [UInt8]? { nil }

    mutating func apply(_ key: String, at context: ApplyContext) -> UInt64 {
        lastID += 1
        all.append(Ticket(key: key, id: lastID, version: context.index.rawValue))
        return lastID
    }

    func answer(_ id: UInt64) -> Bool { all.contains { $0.id == id } }

    mutating func skipIdentifiers(upTo time: GroupTime) { lastID = max(lastID, time.milliseconds) }

    mutating func split(off part: KeyPart) -> Tickets {
        var other = self
        other.all.removeAll { !part.contains(Array($0.key.utf8)) }
        all.removeAll { part.contains(Array($0.key.utf8)) }
        return other
    }

    mutating func absorb(_ part: Tickets) {
        all += part.all
        lastID = max(lastID, part.lastID)
    }

    func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        var positions: [[UInt8]] = []
        for ticket in all {
            let key = Array(ticket.key.utf8)
            guard part.contains(key) else { continue }
            positions.append(key.withUnsafeBytes { part.placement.position(of: $0) })
        }
        positions.sort { $0.lexicographicallyPrecedes($1) }
        let step = max(1, byteCount / Tickets.ticketSizeBytes)
        var borders: [[UInt8]] = []
        for index in stride(from: step, to: positions.count, by: step) {
            let previous = borders.last ?? positions[0]
            if positions[index] != previous { borders.append(positions[index]) }
        }
        return borders
    }
}

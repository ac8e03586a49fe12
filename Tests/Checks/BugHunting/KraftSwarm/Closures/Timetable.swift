import KraftTestKit

/// Records whose answers depend on the group's time: leases, and events whose keys have their times.
struct Timetable: RecordStateMachine {
    static let partitionKey: PartitionKey = ByTenant.partitionKey

    var records = Records<UInt64>()

    static func key(of command: TimetableCommand) -> String {
        switch command {
        case .lease(let key, _), .addEvent(let key), .addEventNow(let key, _): key
        }
    }

    mutating func apply(_ command: TimetableCommand, at context: ApplyContext) -> Bool {
        let now: UInt64 = context.time.milliseconds
        switch command {
        case .lease(let key, let milliseconds): records[key] = now + milliseconds
        case .addEvent(let key): records[key] = 0
        case .addEventNow(let prefix, let id): records["\(prefix)\(now)/\(id)"] = 0
        }
        return true
    }

    static func key(of query: TimetableQuery) -> String? {
        switch query {
        case .isLeased(_, let key), .now(let key), .recentEvents(let key), .allEvents(let key): key
        }
    }

    func answer(_ query: TimetableQuery) -> Int { answer(query, at: .zero) }

    func answer(_ query: TimetableQuery, at time: GroupTime) -> Int {
        let now: UInt64 = time.milliseconds
        switch query {
        case .isLeased(let lease, _): return records[lease] ?? 0 > now ? 1 : 0
        case .now: return Int(now)
        case .recentEvents(let prefix):
            let start: UInt64 = now - min(now, 3_600_000)
            return records[from: "\(prefix)\(start)", before: "\(prefix)\(now + 1)"].count
        case .allEvents(let prefix): return records[prefix: prefix].count
        }
    }
}

enum TimetableCommand: Codable, BinaryCodable {
    case lease(String, milliseconds: UInt64)
    /// The key is a prefix, a time and an id.
    case addEvent(String)
    /// Makes the key from the command's own time, which needs a partition.
    case addEventNow(prefix: String, id: Int)
}

enum TimetableQuery: Codable, BinaryCodable {
    /// The answer is 1 or 0. The query's key may be another than the lease's.
    case isLeased(String, key: String)
    case now(key: String)
    /// Counts the events of the hour that ends now.
    case recentEvents(prefix: String)
    case allEvents(prefix: String)
}

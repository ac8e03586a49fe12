import KraftMultiRaft

/// Counters in partitions, to compare a command on one key with a command on two.
struct Tallies: RecordStateMachine {
    struct Add: Codable, BinaryCodable {
        var key: String
        /// A second key of the same partition; empty for none.
        var other: String
    }

    static let partitionKey: PartitionKey = .components(1, separator: "/")
    var records = Records<Int>()

    static func key(of add: Add) -> String { add.key }
    mutating func apply(_ add: Add, at context: ApplyContext) -> Int {
        if !add.other.isEmpty { records[add.other, default: 0] += 1 }
        records[add.key, default: 0] += 1
        return records[add.key, default: 0]
    }
    func answer(_ key: String) -> Int? { records[key] }
}

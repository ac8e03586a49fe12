import KraftMachines
import KraftRouting

/// Counts by key, and refuses to go below zero.
struct Counters: KeyedStateMachine, BinaryCodable {
    struct Step: BinaryCodable {
        var key: String
        var by: Int64

        init(_ key: String, by: Int64) { (self.key, self.by) = (key, by) }

        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            key = try reader.readString(limit: 100)
            by = try reader.read()
        }

        func encode(into writer: inout ByteWriter) {
            writer.writeString(key)
            writer.write(by)
        }
    }

    private(set) var counts: [String: Int64] = [:]

    init() {}

    static func key(of step: Step) -> [UInt8] { Array(step.key.utf8) }
    /// An empty query is about the sum of all.
    static func key(of query: String) -> [UInt8]? { query.isEmpty ? nil : Array(query.utf8) }
    static func isRefusal(_ reply: Int64) -> Bool { reply < 0 }

    /// Replies with the new count, or -1 if it would be negative. The key "greedy" also sets another.
    mutating func apply(_ step: Step, at context: ApplyContext) -> Int64 {
        let count = counts[step.key, default: 0] + step.by
        guard count >= 0 else { return -1 }
        counts[step.key] = count
        if step.key == "greedy" { counts["other"] = count }
        return count
    }

    /// Begins anew.
    mutating func advance(at context: ApplyContext) { counts = [:] }

    func answer(_ query: String) -> Int64 {
        query.isEmpty ? counts.values.reduce(0, +) : counts[query] ?? 0
    }

    mutating func split(off part: KeyPart) -> Counters {
        var other = Counters()
        for (key, count) in counts where part.contains(Array(key.utf8)) {
            other.counts[key] = count
            counts[key] = nil
        }
        return other
    }

    mutating func absorb(_ part: Counters) {
        for (key, count) in part.counts {
            precondition(counts[key] == nil, "two groups have the same key")
            counts[key] = count
        }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        counts = try [String: Int64](from: &reader)
    }

    func encode(into writer: inout ByteWriter) { counts.encode(into: &writer) }
}

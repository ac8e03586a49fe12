import KraftMachines

/// Numbers by key. A record `due/KEY` holds the time at which `advance` adds one to KEY.
struct Seats: RecordStateMachine, PostponableStateMachine {
    enum Step: Codable {
        case get(String)
        case set(String, Int?)
        case sum(prefix: String)
        case clear(prefix: String)
        /// Reads the record before a prefix.
        case before(prefix: String)
        case addLater(String, milliseconds: Int)
        /// Looks the key up in a constant table.
        case price(String)
        case fail, count
        case walk(from: String)
    }

    struct Call: Codable, BinaryCodable {
        var key: String?
        var steps: [Step]

        init(_ key: String?, _ steps: Step...) {
            self.key = key
            self.steps = steps
        }
    }

    struct Failure: Error {}

    var records = Records<Int>()
    let prices = Records<Int>()

    static func key(of call: Call) -> String { call.key ?? "" }
    static func key(of call: Call) -> String? { call.key }

    /// Replies with the sum of all that the call has read.
    mutating func apply(_ call: Call, at context: ApplyContext) throws -> Int {
        var sum = 0
        for step in call.steps {
            switch step {
            case .get(let key): sum += records[key] ?? 0
            case .set(let key, let value): records[key] = value
            case .sum(let prefix): sum += records[prefix: prefix].map(\.value).reduce(0, +)
            case .clear(let prefix): for (key, _) in records[prefix: prefix] { records[key] = nil }
            case .before(let prefix):
                sum += records[records.index(before: records[prefix: prefix].startIndex)].value
            case .addLater(let key, let span):
                records["due/" + key] = Int(context.time.milliseconds) + span
            case .price(let key): sum += prices[key] ?? 0
            case .fail: throw Failure()
            case .count: sum += records.count
            case .walk(let start): sum += records[from: start].first?.value ?? 0
            }
        }
        return sum
    }

    func answer(_ call: Call) -> Int {
        var copy = self
        return (try? copy.apply(call, at: ApplyContext(index: .zero))) ?? -1
    }

    /// The record `timer` is a deadline too, for which every group looks.
    var nextDeadline: GroupTime? {
        (records[prefix: "due/"].map(\.value) + [records["timer"]].compactMap { $0 }).min()
            .map { GroupTime(milliseconds: UInt64($0)) }
    }

    mutating func advance(at context: ApplyContext) {
        if let due = records["timer"], due <= context.time.milliseconds { records["timer"] = nil }
        for (key, due) in records[prefix: "due/"] where due <= context.time.milliseconds {
            records[key] = nil
            records[Array(key.dropFirst(4)), default: 0] += 1
        }
    }

    mutating func postpone(by span: Duration) {
        for (key, due) in records[prefix: "due/"] {
            records[key] = due + Int(span / .milliseconds(1))
        }
        records["shifts", default: 0] += 1
    }
}

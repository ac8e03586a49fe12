import ArgumentParser

/// A load on the README's state machine: tasks that each await one call after another.
struct AccountLoad: Codable, Sendable {
    enum Call: String, Codable, Sendable, CaseIterable {
        case deposit, batch, transfer, closure, read
        case localRead = "local-read"

        var isRead: Bool { self == .read || self == .localRead }
    }

    static let batchSize: Int = 256
    static let all: [AccountLoad] = [
        AccountLoad(call: .deposit, tasks: 768), AccountLoad(call: .deposit, tasks: 64),
        AccountLoad(call: .deposit, tasks: 1), AccountLoad(call: .batch, tasks: 12),
        AccountLoad(call: .transfer, tasks: 64), AccountLoad(call: .read, tasks: 768),
        AccountLoad(call: .localRead, tasks: 768),
    ]

    var call: Call
    /// The number of tasks on all nodes together.
    var tasks: Int

    var words: String {
        let calls: String =
            switch call {
            case .deposit: "deposits"
            case .batch: "deposits in batches of \(AccountLoad.batchSize)"
            case .transfer: "transfers over two groups"
            case .closure: "closures that read both accounts"
            case .read: "linearizable reads"
            case .localRead: "local reads"
            }
        return "\(calls), \(tasks) \(tasks == 1 ? "task" : "tasks")"
    }

    /// The numbers of the tasks that run on one node. A single task runs on the last node.
    func taskNumbers(onNode index: Int, of nodeCount: Int) -> Range<Int> {
        tasks * index / nodeCount..<tasks * (index + 1) / nodeCount
    }
}

extension AccountLoad: ExpressibleByArgument {
    private static let taskLimit: Int = 100_000

    /// Parses a call and its tasks, such as `transfer:64`.
    init?(argument: String) {
        let parts: [Substring] = argument.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let call = Call(rawValue: String(parts[0])),
            let tasks = Int(parts[1]), (1...Self.taskLimit).contains(tasks)
        else { return nil }
        self.init(call: call, tasks: tasks)
    }

    var defaultValueDescription: String { "\(call.rawValue):\(tasks)" }
}

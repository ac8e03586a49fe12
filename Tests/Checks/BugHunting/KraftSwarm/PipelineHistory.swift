import KraftTestKit

/// The commands that Redis clients have sent, and their answers.
///
/// Each write appends a unique text that ends with a semicolon. The final values therefore tell
/// which writes took effect, and a value's length is its version. So the check needs no search.
package struct PipelineHistory {
    /// What a command does with one key. A command has each key at most once.
    package struct Step {
        var key: String
        /// Nil for a read.
        var appended: String?

        package init(_ key: String, appending text: String? = nil) {
            self.key = key
            appended = text
        }
    }

    package enum Outcome {
        case unknown
        case noEffect
        /// For each step: the value that was read, or the length after the write in decimal.
        case answered([String], at: UInt64)
    }

    private struct Command {
        var connection: Int
        var steps: [Step]
        var sent: UInt64
        var outcome: Outcome = .unknown
    }

    /// Begins the finding for a history that breaks nothing but the order of a connection.
    package static let outOfOrder: String = "a connection's commands took effect out of order: "

    private var commands: [Command] = []

    package init() {}

    /// The number of the next command.
    package var count: Int { commands.count }

    package mutating func send(_ steps: [Step], on connection: Int, at time: UInt64) {
        commands.append(Command(connection: connection, steps: steps, sent: time))
    }

    package mutating func end(_ number: Int, _ outcome: Outcome) {
        commands[number].outcome = outcome
    }

    /// What is wrong, given the final value of each key.
    package func finding(_ values: [String: String]) -> Finding? {
        // By key and appended text: the value's length after that write.
        var lengths: [String: [String: Int]] = [:]
        for (key, value) in values.sorted(by: { $0.key < $1.key }) {
            var length: Int = 0
            for text in value.split(separator: ";") {
                length += text.utf8.count + 1
                if lengths[key, default: [:]].updateValue(length, forKey: "\(text);") != nil {
                    return (.sessions, "\(text.prefix(8)) was appended to \(key) twice")
                }
            }
        }
        var committed: [CommittedTransaction] = []
        for (number, command) in commands.enumerated() {
            var record = CommittedTransaction("command \(number)", command.sent, .max)
            record.connection = command.connection
            if let problem = fill(&record, from: command, values, lengths) {
                return (.acknowledgement, "command \(number) \(problem)")
            }
            if !record.reads.isEmpty || !record.writes.isEmpty { committed.append(record) }
        }
        let ordered = SerializabilityReport(committed)
        guard ordered.verdict != .strictlySerializable else { return nil }
        for index in committed.indices { committed[index].connection = nil }
        let unordered = SerializabilityReport(committed)
        return unordered.verdict == .strictlySerializable
            ? (.linearizability, "\(Self.outOfOrder)\(ordered)")
            : (.linearizability, "\(unordered)")
    }

    /// Adds a command's versions and its end to its record. Returns what contradicts its answer.
    private func fill(
        _ record: inout CommittedTransaction, from command: Command, _ values: [String: String],
        _ lengths: [String: [String: Int]]
    ) -> String? {
        for step in command.steps {
            guard let text = step.appended, let length = lengths[step.key]?[text] else { continue }
            record.writes.append(.init(step.key, UInt64(length)))
        }
        switch command.outcome {
        case .noEffect: return record.writes.isEmpty ? nil : "failed, and took effect"
        case .unknown:
            let writeCount: Int = command.steps.count { $0.appended != nil }
            return [0, writeCount].contains(record.writes.count) ? nil : "took effect in part"
        case .answered(let answers, let time):
            guard answers.count == command.steps.count else { return "got the answer \(answers)" }
            record.ended = time
            for (step, answer) in zip(command.steps, answers) {
                if let text = step.appended {
                    guard let length = lengths[step.key]?[text] else { return "was lost" }
                    if answer != "\(length)" { return "made the length \(length), not \(answer)" }
                } else if values[step.key, default: ""].hasPrefix(answer),
                    answer.isEmpty || answer.hasSuffix(";")
                {
                    record.reads.append(.init(step.key, UInt64(answer.utf8.count)))
                } else {
                    return "read what \(step.key) never held"
                }
            }
            return nil
        }
    }
}

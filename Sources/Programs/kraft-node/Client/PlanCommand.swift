import ArgumentParser
import Foundation
import KraftBodies
import KraftServer

struct PlanCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plan",
        abstract: "Lists, follows and cancels what the cluster is working on.",
        subcommands: [List.self, Wait.self, Cancel.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the plans that are running, and the last ones that have ended.")
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let plans = try await options.client.send(.get, "/v1/plans").json([PlanInfo].self)
            var table = TextTable(
                "plan", "kind", "group", "state", "step", "%", "moved", "waits for")
            for plan in plans {
                table.add(
                    plan.id, plan.kind ?? "-", plan.group ?? "-", plan.state, plan.step,
                    plan.percent.map { "\($0)" } ?? "-", plan.moved ?? "-",
                    plan.waitsFor ?? plan.error ?? "-")
            }
            for line in table.lines { print(line) }
        }
    }

    struct Wait: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Shows how far a plan is, until it has ended or --timeout is over.")
        @Argument(help: "The plan's id.") var id: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            try await options.wait(for: id)
            print("\(id): done")
        }
    }

    struct Cancel: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Orders nothing more for a plan. What it has done stays.")
        @Argument(help: "The plan's id.") var id: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            _ = try await options.client.send(
                .delete, "/v1/plans/\(PercentCoding.encode(id.utf8))")
            print("\(id): cancelled")
        }
    }
}

extension ClientOptions {
    /// Begins a plan and prints its id.
    ///
    /// - `isAwaited`: return when it is done.
    func begin(_ path: String, _ body: (any JSONBody)?, isAwaited: Bool) async throws {
        let plan = try await client.send(.post, path, body: body?.bytes)
            .json(PlanReference.self).plan
        if isAwaited { try await wait(for: plan) }
        print(plan)
    }

    fileprivate func wait(for plan: String) async throws {
        try await MemberChange.wait(
            for: plan, client, until: .now + .milliseconds(timeout), advice: "Ask another node.")
    }
}

extension PlanInfo {
    /// `12.5 MB of 64.0 MB`, if the plan moves replicas.
    var moved: String? {
        guard let bytesMoved, let bytesTotal else { return nil }
        return "\(Words.size(bytesMoved)) of \(Words.size(bytesTotal))"
    }
}

/// Shows on a terminal how far a plan is.
struct PlanProgress {
    private let isShown = isatty(STDERR_FILENO) == 1
    private var isEmpty = true

    static let width = 20

    mutating func show(_ plan: PlanInfo) {
        guard isShown else { return }
        isEmpty = false
        write("\r" + PlanProgress.line(plan) + Terminal.eraseToEndOfLine)
    }

    mutating func end() {
        if !isEmpty { write("\r" + Terminal.eraseToEndOfLine) }
        isEmpty = true
    }

    static func line(_ plan: PlanInfo) -> String {
        let bar = plan.percent.map { percent in
            let full = width * min(max(percent, 0), 100) / 100
            return String(repeating: "█", count: full) + String(repeating: "░", count: width - full)
                + " \(percent) %  "
        }
        var line = bar ?? ""
        if let moved = plan.moved { line += "\(moved)  " }
        line += plan.step
        if let reason = plan.waitsFor { line += ": waits for \(reason)" }
        return line
    }

    private func write(_ text: String) {
        try? FileHandle.standardError.write(contentsOf: Data(text.utf8))
    }
}

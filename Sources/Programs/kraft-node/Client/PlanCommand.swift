import ArgumentParser
import Foundation
import KraftBodies
import KraftServer

/// `kraft-node plan`: lists, follows and cancels plans. A plan is a slow operation that the cluster
/// runs in the background, such as a split, a membership change or the draining of a node.
struct PlanCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plan",
        abstract: "Lists, follows and cancels what the cluster is working on.",
        subcommands: [List.self, Wait.self, Cancel.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Lists the plans that are running, then the last ones that have ended; the newest first."
        )
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let plans = try await options.client.send(.get, "/v1/plans").json([PlanInfo].self)
            var table = TextTable(
                "plan", "kind", "group", "state", "begun", "took", "step", "%", "moved", "waits for"
            )
            for plan in plans {
                let times = plan.times(now: Date())
                table.add(
                    plan.id, plan.kind ?? "-", plan.group ?? plan.keyspace ?? "-", plan.state,
                    times.begun,
                    times.took, plan.step,
                    plan.percent.map { "\($0)" } ?? "-", plan.moved ?? "-",
                    plan.waitsFor ?? plan.error ?? "-")
            }
            options.show(plans.json, lines: table.lines)
        }
    }

    struct Wait: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Shows how far a plan is, until it has ended or --timeout is over.")
        @Argument(help: "The plan's id.") var id: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            try await options.wait(for: id)
            options.show(["plan": .string(id), "state": "done"], lines: ["\(id): done"])
        }
    }

    struct Cancel: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Orders nothing more for a plan. What it has done stays.")
        @Argument(help: "The plan's id.") var id: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.send(
                .delete, "/v1/plans/\(PercentCoding.encode(id.utf8))")
            options.show(answer, "\(id): cancelled")
        }
    }
}

extension ClientOptions {
    /// Posts a request that begins a plan, and prints the plan's id.
    ///
    /// - `isAwaited`: whether to wait until the plan is done.
    func begin(_ path: String, _ body: (any JSONBody)?, isAwaited: Bool) async throws {
        let answer = try await client.send(.post, path, body: body?.bytes)
        let plan = try answer.json(PlanReference.self).plan
        if isAwaited { try await wait(for: plan) }
        show(answer, plan)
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

    /// A progress bar, the current step, and what the plan waits for.
    var progress: String {
        let width = 20
        let bar = percent.map { percent in
            let full = width * min(max(percent, 0), 100) / 100
            return String(repeating: "█", count: full) + String(repeating: "░", count: width - full)
                + " \(percent) %  "
        }
        return (bar ?? "") + (moved.map { "\($0)  " } ?? "") + step
            + (waitsFor.map { ": waits for \($0)" } ?? "")
    }

    /// When the plan began, in UTC, and how long it has taken.
    func times(now: Date) -> (begun: String, took: String) {
        guard let begunUnixMs else { return ("-", "-") }
        let begun = Date(timeIntervalSince1970: Double(begunUnixMs) / 1_000)
        let end = endedUnixMs.map { Date(timeIntervalSince1970: Double($0) / 1_000) } ?? now
        return (begun.ISO8601Format(), Words.span(.seconds(max(0, end.timeIntervalSince(begun)))))
    }
}

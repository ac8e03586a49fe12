import ArgumentParser
import Foundation
import KraftBodies
import KraftHTTPClient

/// `kraft-node queue`: a command-line client of the task queues, through their HTTP routes. A
/// worker leases a job, which hides it from other workers, and then acks or nacks it. A job that
/// has used up its tries is dead until it is redriven.
struct QueuesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "queue", abstract: "Enqueues, leases and inspects jobs.",
        discussion: "Jobs and the answers to changes are printed as JSON, one a line.",
        subcommands: [
            List.self, Stats.self, Enqueue.self, Lease.self, Ack.self, Nack.self, Extend.self,
            Dead.self, Redrive.self,
            Purge.self, Delete.self, Limit.self, Settings.self,
        ])

    /// The arguments of a subcommand about one queue.
    struct Target: ParsableArguments {
        @Argument(help: "The queue's name.") var queue: String
        @OptionGroup var options: ClientOptions

        func path(_ action: String) -> String {
            "/v1/queues/\(PercentCoding.encode(queue.utf8))/\(action)"
        }

        func send(
            _ method: HTTPMethod, _ action: String, query: [(String, String)] = [],
            _ body: JSON? = nil
        ) async throws -> JSON {
            try await options.client.send(
                method, path(action), query: query, body: body.map { Array($0.text.utf8) }
            ).document
        }
    }

    /// The arguments of a subcommand about one leased job.
    struct Receipt: ParsableArguments {
        @Argument(help: "The job's id.") var job: String
        @Argument(help: "The id of its lease.") var lease: String
        @OptionGroup var options: ClientOptions

        func send(_ action: String, _ more: [JSON.Member] = []) async throws {
            let body = JSON.object(
                [
                    .init(name: "job_id", value: .string(job)),
                    .init(name: "lease_id", value: .string(lease)),
                ] + more)
            print(
                try await options.client.send(.post, "/v1/\(action)", body: Array(body.text.utf8))
                    .document.text)
        }
    }

    private static func table(of queues: [(name: String, stats: JSON)]) {
        var table = TextTable(
            "queue", "ready", "delayed", "in flight", "dead", "oldest (ms)", "keys (B)")
        for (name, stats) in queues {
            let cells = ["ready", "delayed", "inflight", "dlq", "oldest_ms", "idempotency_bytes"]
                .map {
                    stats[$0]?.text ?? "-"
                }
            table.add(name, cells[0], cells[1], cells[2], cells[3], cells[4], cells[5])
        }
        for line in table.lines { say(line) }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Lists the queues' names.")
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.send(.get, "/v1/queues").document
            guard !options.json else { return print(answer.text) }
            for case .string(let name) in answer.items("queues") { say(name) }
        }
    }

    struct Stats: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Shows how many jobs a queue has.")
        @OptionGroup var target: Target

        func run() async throws {
            let stats = try await target.send(.get, "stats")
            if target.options.json { print(stats.text) } else { table(of: [(target.queue, stats)]) }
        }
    }

    struct Enqueue: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Adds a job, and prints its id.")
        @OptionGroup var target: Target
        @Argument(help: "The payload, as JSON. By default it is read from standard input.")
        var payload: String?
        @Option(help: "0 to 9; 9 goes first.") var priority: Int64 = 0
        @Option(help: "It is due after so many milliseconds.") var delayMs: Int64 = 0
        @Option(help: "It is dead after so many deliveries.") var maxRetries: Int64 = 3
        @Option(help: "A second job with this key isn't added.") var idempotencyKey: String?

        func run() async throws {
            let bytes =
                try payload.map { Data($0.utf8) } ?? FileHandle.standardInput.read(
                    upToCount: 2 << 20) ?? Data()
            // Parse the payload as a field of an object (0x7D is `}`), which keeps its exact text.
            // It must be the only field, so that a payload can't add other fields.
            guard
                case .object(let one)? = try? JSON(
                    parsing: Array(#"{"payload":"#.utf8) + bytes + [0x7D], verbatim: ["payload"]),
                one.count == 1
            else {
                throw ValidationError(#"payload: must be JSON; a text needs quotes: '"hello"'"#)
            }
            let body: JSON = [
                "payload": one[0].value, "priority": .integer(priority),
                "delay_ms": .integer(delayMs),
                "max_retries": .integer(maxRetries),
                "idempotency_key": idempotencyKey.map(JSON.string) ?? .null,
            ]
            if case .string(let id)? = try await target.send(.post, "enqueue", body)["job_id"] {
                target.options.show(["job_id": .string(id)], lines: [id])
            }
        }
    }

    struct Lease: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Takes due jobs.")
        @OptionGroup var target: Target
        @Option(help: "How many.") var maxJobs: Int64 = 1
        @Option(help: "For how many milliseconds others don't get them.") var visibilityMs: Int64 =
            30_000
        @Option(help: "How many milliseconds to wait for one.") var waitMs: UInt32 = 0

        func run() async throws {
            var client: NodeClient = try target.options.client
            // Jobs that a lost attempt has leased come back after their visibility timeout.
            (client.extraMilliseconds, client.isRepeatable) = (Int(waitMs), waitMs > 0)
            var end: ContinuousClock.Instant?
            func lease(_ client: NodeClient) async throws -> [JSON] {
                try await client.send(.post, target.path("lease")) {
                    let rest: UInt64 = end?.timeLeft.wholeMilliseconds ?? UInt64(waitMs)
                    end = end ?? .now + .milliseconds(waitMs)
                    let body: JSON = [
                        "max_jobs": .integer(maxJobs),
                        "visibility_ms": .integer(visibilityMs),
                        "wait_ms": .integer(Int64(rest)),
                    ]
                    return Array(body.text.utf8)
                }.document.items("jobs")
            }
            var jobs: [JSON] = try await lease(client)
            // A node that stops or drains ends the wait early. That is no error, even if no other
            // node can be reached for the rest of the wait.
            client.expectedExits = [NodeExit.unreachable, NodeExit.outcomeUnknown]
            let pause: Duration = .milliseconds(100)
            while jobs.isEmpty, let rest = end?.timeLeft, rest > pause {
                try await Task.sleep(for: pause)
                do { jobs = try await lease(client) } catch let exit as ExitCode {
                    guard client.expectedExits.contains(exit) else { throw exit }
                }
            }
            for job in jobs { print(job.text) }
        }
    }

    struct Ack: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Says that a job is done.")
        @OptionGroup var receipt: Receipt

        func run() async throws { try await receipt.send("ack") }
    }

    struct Nack: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Says that a try has failed.")
        @OptionGroup var receipt: Receipt
        @Option(help: "Why.") var reason = ""

        func run() async throws {
            try await receipt.send("nack", [.init(name: "reason", value: .string(reason))])
        }
    }

    struct Extend: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Lets a lease end later.")
        @OptionGroup var receipt: Receipt
        @Option(help: "In how many milliseconds.") var visibilityMs: Int64 = 30_000

        func run() async throws {
            try await receipt.send(
                "extend", [.init(name: "visibility_ms", value: .integer(visibilityMs))])
        }
    }

    struct Dead: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists all dead jobs, with their reasons.")
        @OptionGroup var target: Target

        func run() async throws {
            var query: [(String, String)] = []
            while true {
                let page = try await target.send(.get, "dead", query: query)
                for job in page.items("jobs") { print(job.text) }
                guard case .string(let next)? = page["next"] else { return }
                query = [("start", next)]
            }
        }
    }

    struct Redrive: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Sends all dead jobs back, or the letters of a dead-letter queue.",
            discussion: "Exits with 1 if some letters couldn't be moved.")
        @OptionGroup var target: Target
        @Option(help: "Move the letters of a dead-letter queue to this queue instead.") var to:
            String?

        func run() async throws {
            let answer: JSON = try await target.send(
                .post, "redrive", to.map { ["to": .string($0)] })
            print(answer.text)
            if answer["failure"] != nil { throw ExitCode.failure }
        }
    }

    struct Purge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Deletes all jobs of a queue, also leased and dead ones, and its idempotency keys.")
        @OptionGroup var target: Target

        func run() async throws { print(try await target.send(.post, "purge").text) }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Deletes a queue with its jobs.")
        @OptionGroup var target: Target

        func run() async throws { print(try await target.send(.delete, "").text) }
    }

    struct Settings: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Shows or sets how long a queue remembers idempotency keys.")
        @OptionGroup var target: Target
        @Option(help: "For how many milliseconds.") var idempotencyWindowMs: Int64?

        func run() async throws {
            let body: JSON? = idempotencyWindowMs.map { ["idempotency_window_ms": .integer($0)] }
            print(try await target.send(body == nil ? .get : .post, "settings", body).text)
        }
    }

    struct Limit: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rate-limit", abstract: "Shows or sets a queue's rate limit.")
        @OptionGroup var target: Target
        @Option(help: "The most jobs at once.") var capacity: Int64?
        @Option(help: "Jobs a second.") var refillRate: Double?
        @Flag(help: "Remove the limit.") var remove = false

        func run() async throws {
            let body: JSON = [
                "capacity": capacity.map(JSON.integer) ?? .null,
                "refill_rate": refillRate.map(JSON.number) ?? .null,
            ]
            let changes = remove || capacity != nil || refillRate != nil
            print(
                try await target.send(changes ? .post : .get, "rate_limit", changes ? body : nil)
                    .text)
        }
    }
}

extension NodeClient.Answer {
    fileprivate var document: JSON {
        get throws { try JSON(parsing: body, verbatim: ["payload", "headers"]) }
    }
}

extension JSON {
    func items(_ name: String) -> [JSON] {
        if case .array(let items)? = self[name] { items } else { [] }
    }
}

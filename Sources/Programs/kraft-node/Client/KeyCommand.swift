import ArgumentParser
import Foundation
import KraftBodies
import KraftServer

/// `kraft-node kv`: a command-line client of the key-value store. Each subcommand sends one request
/// to the HTTP routes under `/v1/kv`, and prints the answer.
struct KeyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kv", abstract: "Reads and writes keys.",
        discussion: """
            Example:
              kraft-node kv put greeting hello
              kraft-node kv get greeting
            """,
        subcommands: [
            Put.self, Get.self, Delete.self, Append.self, Increment.self, Scan.self,
            WatchCommand.self,
        ])

    struct KeyArgument: ParsableArguments {
        @Argument(help: "The key: 1 to 4,096 bytes.") var key: String

        func path(_ action: String = "") -> String {
            "/v1/kv/\(PercentCoding.encode(key.utf8))\(action)"
        }
    }

    struct ValueArgument: ParsableArguments {
        @Argument(help: "The value. By default it is read from standard input.") var value: String?

        /// The value. From standard input it reads at most 1 MiB and one byte, so that the node
        /// refuses a value that is too large instead of storing a truncated one.
        var bytes: [UInt8] {
            get throws {
                if let value { return Array(value.utf8) }
                return Array(try FileHandle.standardInput.read(upToCount: (1 << 20) + 1) ?? Data())
            }
        }
    }

    struct Put: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Writes a key.")
        @OptionGroup var key: KeyArgument
        @OptionGroup var value: ValueArgument
        @Option(help: "Only if the key has this version; 0: only if it has no value.")
        var ifVersion: UInt64?
        @Option(name: .customLong("ttl-ms"), help: "The key expires after so many milliseconds.")
        var timeToLiveMilliseconds: UInt64?
        @OptionGroup var options: ClientOptions

        func run() async throws {
            var query = ifVersion.map { [("if_version", "\($0)")] } ?? []
            if let timeToLiveMilliseconds { query.append(("ttl_ms", "\(timeToLiveMilliseconds)")) }
            let answer = try await options.client.send(
                .put, key.path(), query: query, body: try value.bytes)
            output(answer.body + [UInt8(ascii: "\n")])
        }
    }

    struct Get: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints a key's value as it is.")
        @OptionGroup var key: KeyArgument
        @Option(help: "linearizable, lease, bounded or local.") var consistency = "linearizable"
        @Option(
            help: "How stale the answer may be, in milliseconds. (default for bounded: 5000)")
        var maxStaleness: UInt64?
        @OptionGroup var options: ClientOptions

        func run() async throws {
            var query = [("consistency", consistency)]
            if let maxStaleness { query.append(("max_staleness_ms", "\(maxStaleness)")) }
            let answer = try await options.client.send(.get, key.path(), query: query)
            guard options.json else { return output(answer.body) }
            func number(_ name: String) -> JSON {
                answer.headers.first(name: name).flatMap { UInt64($0) }.map(JSON.unsigned) ?? .null
            }
            let text = String(validating: answer.body, as: UTF8.self)
            say(json: [
                "key": .string(key.key),
                "value": .string(text ?? Data(answer.body).base64EncodedString()),
                "encoding": text == nil ? "base64" : "text", "version": number("Kraft-Version"),
                "group": .string(answer.headers.first(name: "Kraft-Group") ?? ""),
                "index": number("Kraft-Index"),
            ])
        }
    }

    struct Scan: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints keys in byte order with their values, as JSON.")
        @Option(help: "The first key.") var start: String?
        @Option(help: "The first key behind the range.") var end: String?
        @Option(help: "Only keys that begin with this.") var prefix: String?
        @Option(help: "1 to 10,000.") var limit = 1_000
        @Option(help: "text or base64, for keys and values.") var encoding = "text"
        @OptionGroup var options: ClientOptions

        func run() async throws {
            var query = [("limit", "\(limit)"), ("encoding", encoding)]
            for (name, value) in [("start", start), ("end", end), ("prefix", prefix)] {
                if let value { query.append((name, value)) }
            }
            let answer = try await options.client.send(.get, "/v1/kv", query: query)
            output(answer.body + [UInt8(ascii: "\n")])
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Deletes a key.")
        @OptionGroup var key: KeyArgument
        @Option(help: "Only if the key has this version.") var ifVersion: UInt64?
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let query = ifVersion.map { [("if_version", "\($0)")] } ?? []
            let answer = try await options.client.send(.delete, key.path(), query: query)
            output(answer.body + [UInt8(ascii: "\n")])
        }
    }

    struct Append: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Appends bytes to a key's value.")
        @OptionGroup var key: KeyArgument
        @OptionGroup var value: ValueArgument
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.send(
                .post, key.path("/append"), body: try value.bytes)
            output(answer.body + [UInt8(ascii: "\n")])
        }
    }

    struct Increment: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds to the decimal number in a key's value.")
        @OptionGroup var key: KeyArgument
        @Option(parsing: .unconditional, help: "The amount. It may be negative.")
        var by: Int64 = 1
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.send(
                .post, key.path("/increment"), query: [("by", "\(by)")])
            output(answer.body + [UInt8(ascii: "\n")])
        }
    }
}

import ArgumentParser
import CKraftVersion
import KraftSettings

/// The entry point of `kraft-node`. `run` starts a server, and most other subcommands are clients
/// of a running cluster. Around ArgumentParser, `main` accepts other spellings of flags and times
/// with units, and suggests corrections for typos.
@main
struct KraftNode: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kraft-node",
        abstract: "A node of a Kraft cluster, a client for it, and a demo.",
        discussion: """
            Example:
              kraft-node run                    # a cluster of one; then in another shell:
              kraft-node kv put greeting hello
              kraft-node kv get greeting
              kraft-node status

            Exit codes: 0 fine, 64 usage or configuration error, 69 the cluster could not be \
            reached or could not do it in time, or a node's port isn't available yet, \
            70 internal error or refused, 74 storage error. \
            'member can-stop' says no with 1. \
            With --detailed-exit-codes also: 2 not found, 3 a condition failed, 4 the cluster is \
            critical, 5 it is degraded, 75 the outcome is unknown, 77 not allowed.
            """,
        version: "kraft-node \(number) (\(commit))",
        subcommands: [
            RunCommand.self, InitCommand.self, DemoCommand.self, StatusCommand.self,
            ExplainCommand.self, SlowCommand.self,
            GroupCommand.self,
            KeyCommand.self, LockCommandLine.self, LockListCommand.self, MemberCommand.self,
            PlanCommand.self,
            TokenCommand.self,
            CertCommand.self, BackupCommand.self,
            RestoreCommand.self,
            RecoverCommand.self, ReassignCommand.self, LogCommand.self, QueuesCommand.self,
            VectorCommand.self, BenchCommand.self,
        ])

    static func main() async {
        var arguments = Array(CommandLine.arguments.dropFirst())
        if CommandLine.arguments.first == LockSupervisor.name { LockSupervisor.main(arguments) }
        // With a command to run, "list" is the name of a lock.
        if arguments.starts(with: ["lock", "list"]), !arguments.contains("--") {
            arguments.replaceSubrange(..<2, with: ["locks"])
        }
        // `lock` reads its command itself. The parser's time is quadratic in the number of arguments.
        if arguments.first == "lock", let end = arguments.firstIndex(of: "--") {
            arguments = Array(arguments.prefix(end + 2))
        }
        let raw = Array(RawArgument.all.dropFirst())
        if let complaint = unknownCommand(in: arguments) ?? alteredData(in: raw) {
            complain(complaint)
            exit(withError: NodeExit.usage)
        }
        do {
            var command = try parseAsRoot(respelt(arguments))
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch {
            guard let complaint = unknownFlag(in: arguments, message(for: error)) else {
                exit(showing: error)
            }
            complain(complaint)
            exit(withError: NodeExit.usage)
        }
    }

    /// Like `exit(withError:)`, but the arguments that a message repeats can't control the terminal.
    private static func exit(showing error: any Error) -> Never {
        let code: ExitCode = exitCode(for: error)
        guard !code.isSuccess, case let text = fullMessage(for: error), !text.isEmpty else {
            exit(withError: error)
        }
        complain(lines: text.split(separator: "\n", omittingEmptySubsequences: false))
        exit(withError: code)
    }

    /// An error message if the command would send other bytes than it was given.
    static func alteredData(in arguments: [RawArgument]) -> String? {
        guard arguments.first == "kv" || arguments.first == "queue",
            let index = arguments.firstIndex(where: { !$0.isUTF8 })
        else { return nil }
        let advice = "; pass such a value on standard input, and such a key over HTTP"
        return "argument \(index + 1) isn't UTF-8\(arguments.first == "kv" ? advice : "")"
    }

    /// Rewrites the arguments into the form that the parser knows. The flags of `run` may be spelt
    /// like the keys of its settings file. The times of other commands may have units, such as
    /// `5s`.
    static func respelt(_ arguments: [String]) -> [String] {
        guard arguments.first == "run" else { return inMilliseconds(arguments) }
        return arguments.flatMap { word -> [String] in
            let name = word.prefix { $0 != "=" }
            guard name.hasPrefix("--"), let field = SettingsField(named: String(name)) else {
                return [word]
            }
            let rest = word.dropFirst(name.count)
            return rest == "=" ? ["--\(field.rawValue)", ""] : ["--\(field.rawValue)\(rest)"]
        }
    }

    private static func inMilliseconds(_ arguments: [String]) -> [String] {
        func converted(_ value: some StringProtocol, of flag: some StringProtocol) -> String? {
            guard flag.hasPrefix("--"), value.last?.isLetter == true,
                flag == "--timeout" || flag == "--max-staleness" || flag.hasSuffix("-ms")
            else { return nil }
            return SettingsText.milliseconds(String(value)).map { "\($0)" }
        }
        var words = arguments
        for index in arguments.prefix(while: { $0 != "--" }).indices.dropFirst() {
            let parts = arguments[index].split(separator: "=", maxSplits: 1)
            if let number = converted(arguments[index], of: arguments[index - 1]) {
                words[index] = number
            } else if parts.count == 2, let number = converted(parts[1], of: parts[0]) {
                words[index] = "\(parts[0])=\(number)"
            }
        }
        return words
    }

    /// The version of this tree. `scripts/lint-version` checks that all other places agree.
    private static var number: String { "0.8.0" }
    private static var commit: String { String(cString: kraft_commit()) }
    /// The version that a node announces to its peers, and that `status` shows.
    static var shortVersion: String { "\(number)-\(commit)" }
}

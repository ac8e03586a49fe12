import ArgumentParser
import CKraftVersion

/// The command line of `kraft-node`.
@main
struct KraftNode: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kraft-node",
        abstract: "A node of a Kraft cluster, a client for it, and a demo.",
        discussion: """
            Exit codes: 0 fine, 64 usage or configuration error, 69 the cluster could not be \
            reached or could not do it in time, 70 internal error or refused, 74 storage error. \
            With --detailed-exit-codes also: 2 not found, 3 a condition failed, 4 the cluster is \
            critical, 5 it is degraded, 75 the outcome is unknown, 77 not allowed.
            """,
        version: "kraft-node \(number) (\(commit))",
        subcommands: [
            RunCommand.self, InitCommand.self, DemoCommand.self, StatusCommand.self,
            ExplainCommand.self,
            GroupCommand.self,
            KeyCommand.self, MemberCommand.self, PlanCommand.self, TokenCommand.self,
            CertCommand.self, BackupCommand.self,
            RestoreCommand.self,
            RecoverCommand.self, LogCommand.self, QueuesCommand.self,
            VectorCommand.self, BenchCommand.self,
        ])

    static func main() async {
        let arguments = Array(CommandLine.arguments.dropFirst())
        if let complaint = unknownCommand(in: arguments) {
            complain(complaint)
            exit(withError: NodeExit.usage)
        }
        await main(respelt(arguments))
    }

    /// Nil if all words that stand for commands are some.
    static func unknownCommand(in arguments: [String]) -> String? {
        var (command, path): (any ParsableCommand.Type, _) = (KraftNode.self, "kraft-node")
        for word in arguments {
            let choices = command.configuration.subcommands
            guard !choices.isEmpty, !word.hasPrefix("-"), word != "help" else { return nil }
            guard let next = choices.first(where: { $0._commandName == word }) else {
                let names = choices.filter { $0.configuration.shouldDisplay }.map {
                    $0._commandName
                }
                let hint = word.suggestion(among: names)
                return
                    "unknown command '\(word)'\(hint.isEmpty ? "." : hint) '\(path)' has: \(names.joined(separator: ", "))"
            }
            (command, path) = (next, "\(path) \(word)")
        }
        return nil
    }

    /// The flags of `run` may be spelt like the keys of its file.
    static func respelt(_ arguments: [String]) -> [String] {
        guard arguments.first == "run" else { return arguments }
        return arguments.flatMap { word -> [String] in
            let name = word.prefix { $0 != "=" }
            guard name.hasPrefix("--"), let field = SettingsField(named: String(name)) else {
                return [word]
            }
            let rest = word.dropFirst(name.count)
            return rest == "=" ? ["--\(field.rawValue)", ""] : ["--\(field.rawValue)\(rest)"]
        }
    }

    private static var number: String { "0.1.0" }
    private static var commit: String { String(cString: kraft_commit()) }
    /// What a node tells the others, for `status`.
    static var shortVersion: String { "\(number)-\(commit)" }
}

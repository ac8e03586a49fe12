import ArgumentParser
import KraftSettings

// The messages for unknown commands and flags.

extension KraftNode {
    /// What other tools call a command, and its name here.
    private static let synonyms: [String: String] = [
        "start": "run", "serve": "run", "server": "run", "version": "--version",
        "health": "status", "info": "status", "stats": "status",
        "members": "member", "node": "member", "nodes": "member",
        "set": "kv put", "del": "kv delete", "incr": "kv increment", "keys": "kv scan",
        "kv set": "put", "kv rm": "delete", "kv remove": "delete", "kv list": "scan",
        "queue dequeue": "lease", "token delete": "revoke",
    ]

    /// A message to show instead of the parser's `message` about an unknown flag, or nil. The parser
    /// suggests any flag within three edits, such as `--url` for `--all`.
    static func unknownFlag(in arguments: [String], _ message: String) -> String? {
        guard let match = message.wholeMatch(of: /Unknown option '(-+([^']+))'(\. Did you .*)?/)
        else { return nil }
        let (command, path) = lastCommand(in: arguments)
        let flags: [String] = helpMessage(for: command).matches(of: /\n  (?:-., )?--([a-z-]+)/)
            .map { String($0.1) }
        if let flag = String(match.2).correction(among: flags), match.1 != "--\(flag)" {
            return "unknown option '\(match.1)'; did you mean '--\(flag)'?"
        }
        guard match.3 != nil else { return nil }
        return "unknown option '\(match.1)'. '\(line(path)) --help' lists the options"
    }

    /// An error message if the arguments name a subcommand that doesn't exist, and otherwise nil.
    static func unknownCommand(in arguments: [String]) -> String? {
        let words = Array(arguments.drop { $0 == "help" })
        let (command, path) = lastCommand(in: words)
        guard let word = words.dropFirst(path.count).first, !command.shownNames.isEmpty,
            !word.hasPrefix("-"), word != "help"
        else { return nil }
        let meant: [String] = meanings(of: word.lowercased(), in: command, at: path)
        let hint = meant.isEmpty ? "." : "; did you mean '\(meant.joined(separator: "' or '"))'?"
        let names: String = command.shownNames.joined(separator: ", ")
        return "unknown command '\(word)'\(hint) '\(line(path))' has: \(names)"
    }

    private static func meanings(
        of word: String, in command: any ParsableCommand.Type, at path: [String]
    ) -> [String] {
        if command.shownNames.contains(word) { return [word] }
        if let name = synonyms[(path + [word]).joined(separator: " ")] { return [name] }
        // The name of a subcommand elsewhere is no typo.
        let parents = configuration.subcommands.filter { $0.shownNames.contains(word) }
        guard parents.isEmpty else {
            return path.isEmpty ? parents.map { "\($0._commandName) \(word)" } : []
        }
        if let name = word.correction(among: command.shownNames + ["help"]) { return [name] }
        let longer: [String] = command.shownNames.filter { $0.hasPrefix(word) }
        return word.count >= 3 && longer.count == 1 ? longer : []
    }

    /// The command that the first arguments name, and those arguments.
    private static func lastCommand(in arguments: [String]) -> (any ParsableCommand.Type, [String])
    {
        var command: any ParsableCommand.Type = KraftNode.self
        var path: [String] = []
        for word in arguments {
            let choices = command.configuration.subcommands
            guard let next = choices.first(where: { $0._commandName == word }) else { break }
            command = next
            path.append(word)
        }
        return (command, path)
    }

    private static func line(_ path: [String]) -> String {
        ([_commandName] + path).joined(separator: " ")
    }
}

extension ParsableCommand {
    /// The subcommands that `--help` lists.
    fileprivate static var shownNames: [String] {
        configuration.subcommands.filter { $0.configuration.shouldDisplay }.map { $0._commandName }
    }
}

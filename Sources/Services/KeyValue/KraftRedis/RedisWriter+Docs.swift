// The answer to `COMMAND DOCS`: a map from each command's name to its summary, its group and the
// tree of its arguments.

extension RedisWriter {
    /// Describes the named commands, or all. Unknown names are left out, as in Redis.
    mutating func documentCommands(_ reader: borrowing RedisReader) {
        var commands: [RedisCommand] = reader.count == 2 ? RedisCommand.allCases : []
        for index in 2..<reader.count {
            guard let command = reader.withArgument(index, RedisCommand.init(name:)) else {
                continue
            }
            if !commands.contains(command) { commands.append(command) }
        }
        map(commands.count)
        for command in commands {
            let (group, summary, syntax) = command.docs
            bulk(command.rawValue)
            map(syntax.isEmpty ? 2 : 3)
            for word in ["summary", summary, "group", group] { bulk(word) }
            if !syntax.isEmpty { document(arguments: syntax.split(separator: ",")) }
        }
    }

    private mutating func document(arguments: [Substring]) {
        bulk("arguments")
        array(arguments.count)
        for argument in arguments { document(argument: argument) }
    }

    private mutating func document(argument: Substring) {
        var text: Substring = argument.drop { $0 == " " }
        var flags: [StaticString] = []
        if text.hasPrefix("[") {
            flags.append("optional")
            text = text.dropFirst().dropLast()
        }
        if text.hasSuffix(" ...") {
            flags.append("multiple")
            text = text.dropLast(4)
        }
        let isChoice: Bool = text.contains("|")
        let parts: [Substring] = text.split(separator: isChoice ? "|" as Character : " ")
        let isKeyword: Bool = text.allSatisfy(\.isUppercase)
        let hasDetail: Bool = parts.count > 1 || isKeyword || text == "key"
        map(2 + (flags.isEmpty ? 0 : 1) + (hasDetail ? 1 : 0))
        bulk("name")
        bulk(text.lowercased().split { $0 == " " || $0 == "|" }.joined(separator: "-"))
        bulk("type")
        if parts.count > 1 {
            bulk(isChoice ? "oneof" : "block")
            document(arguments: parts)
        } else if isKeyword {
            for word in ["pure-token", "token", String(text)] { bulk(word) }
        } else if text == "key" {
            for word in ["key", "key_spec_index"] { bulk(word) }
            number(0)
        } else {
            bulk("string")
        }
        guard !flags.isEmpty else { return }
        bulk("flags")
        array(flags.count)
        for flag in flags { simple(flag) }
    }
}

// The answers to `COMMAND`, from which clients learn where a command's keys are. Each command is
// described by the array of ten elements that Redis 7 returns: name, arity, flags, first key, last
// key, key step, ACL categories, tips, key specifications and subcommands.

extension RedisWriter {
    mutating func describeCommands(_ reader: borrowing RedisReader) {
        let all = RedisCommand.allCases
        switch reader.count > 1 ? reader.word(1) : "info" {
        case "info" where reader.count <= 2:
            array(all.count)
            for command in all { describe(command) }
        case "docs": documentCommands(reader)
        case "count": number(Int64(all.count))
        case "info" where reader.count > 1_000: error("ERR too_large COMMAND INFO takes 998 names")
        case "info":
            array(reader.count - 2)
            for index in 2..<reader.count {
                if let command = reader.withArgument(index, RedisCommand.init(name:)) {
                    describe(command)
                } else {
                    null()
                }
            }
        default: error("ERR not_implemented COMMAND \(reader.word(1).uppercased())")
        }
    }

    private mutating func describe(_ command: RedisCommand) {
        let (keys, isScript) = (command.keys, command == .eval || command == .evalsha)
        let isRead = !command.isWrite && (keys.first > 0 || command.isOnAllKeys)
        array(10)
        bulk(command.rawValue)
        number(Int64(command.arity))
        words(command.isWrite ? ["write"] : isRead ? ["readonly"] : isScript ? ["movablekeys"] : [])
        for index in [keys.first, keys.last, keys.step] { number(Int64(index)) }
        words(
            command.isWrite
                ? ["@write"]
                : isRead ? ["@read"] : command.isComputed ? ["@scripting"] : ["@connection"])
        // Tips for proxies.
        array(0)
        array(isScript || keys.first > 0 ? 1 : 0)
        if isScript {
            describeKeys("RW", from: 2, "keynum", ["keynumidx": 0, "firstkey": 1, "keystep": 1])
        } else if keys.first > 0 {
            let last = keys.last < 0 ? keys.last : keys.last - keys.first
            describeKeys(
                isRead ? "RO" : "RW", from: keys.first, "range",
                ["lastkey": last, "keystep": keys.step, "limit": 0])
        }
        // Subcommands.
        array(0)
    }

    private mutating func words(_ words: [StaticString]) {
        array(words.count)
        for word in words { simple(word) }
    }

    private mutating func describeKeys(
        _ access: StaticString, from first: Int, _ kind: String, _ rule: KeyValuePairs<String, Int>
    ) {
        map(3)
        bulk("flags")
        words([access])
        for (name, kind, rule) in [
            ("begin_search", "index", ["index": first]), ("find_keys", kind, rule),
        ] {
            bulk(name)
            map(2)
            for word in ["type", kind, "spec"] { bulk(word) }
            map(rule.count)
            for (name, value) in rule {
                bulk(name)
                number(Int64(value))
            }
        }
    }
}

import Testing

@testable import kraft_node

@Suite("The command line")
struct CommandLineTests {
    @Test func `an unknown command is named, with the nearest one`() {
        #expect(
            KraftNode.unknownCommand(in: ["stauts"])?.hasPrefix(
                "unknown command 'stauts'; did you mean 'status'?") == true)
        #expect(
            KraftNode.unknownCommand(in: ["member", "drian", "3"])?.contains("'drain'?") == true)
        #expect(KraftNode.unknownCommand(in: ["kv", "get", "stauts"]) == nil)
        #expect(KraftNode.unknownCommand(in: ["help", "run"]) == nil)
        #expect(!KraftNode.helpMessage().contains("bench"))
    }

    @Test(
        arguments: [
            ("put", "kv put"), ("help put", "kv put"), ("set", "kv put"), ("kv set", "put"),
            ("start", "run"), ("drain", "member drain"), ("show", "group show"),
            ("kv del", "delete"),
            ("kv gte", "get"), ("Status", "status"), ("groups", "group"),
            ("queue dequeue", "lease"),
            ("stop", nil), ("restart", nil), ("unlock", nil), ("logs", nil), ("clock", nil),
            ("resign", nil), ("group remove", nil), ("group select", nil), ("kv decrement", nil),
            ("member undrain", nil), ("member lease", nil), ("queue release", nil),
            ("queue read", nil),
            ("vector export", nil),
        ] as [(String, String?)])
    func `a hint names only a command that does the job`(typed: String, meant: String?) throws {
        let words: [String] = typed.split(separator: " ").map(String.init)
        let message: String = try #require(KraftNode.unknownCommand(in: words))
        #expect(message.firstMatch(of: /did you mean '(.*)'\?/).map { String($0.1) } == meant)
    }

    @Test func `the help begins with an example that parses`() throws {
        let lines = KraftNode.helpMessage(columns: 80).split(separator: "\n")
        #expect(lines[1] == "Example:")
        for line in lines[2...5] {
            let words: [String] = line.prefix { $0 != "#" }.split(separator: " ").map(String.init)
            _ = try KraftNode.parseAsRoot(Array(words.dropFirst()))
        }
    }

    @Test func `a value that isn't UTF-8 is refused instead of altered`() {
        let value = RawArgument(bytes: [CChar(truncatingIfNeeded: 0xFF)])
        let message: String? = KraftNode.alteredData(in: ["kv", "put", "k", value])
        #expect(message?.hasPrefix("argument 4 isn't UTF-8") == true)
        #expect(KraftNode.alteredData(in: ["kv", "put", "é", "\u{FFFD}"]) == nil)
    }

    @Test func `flags may be spelt like keys`() {
        #expect(
            KraftNode.respelt([
                "run", "--cluster_id=a_b", "--Lease", "5s", "--redis=", "--config", "id",
            ])
                == ["run", "--cluster-id=a_b", "--lease-ms", "5s", "--redis", "", "--config", "id"])
    }

    @Test func `an unknown flag is named, with the nearest one`() {
        func complaint(_ words: String...) -> String? {
            do { _ = try KraftNode.parseAsRoot(words) } catch {
                return KraftNode.unknownFlag(in: words, KraftNode.message(for: error))
            }
            return nil
        }
        #expect(
            complaint("run", "--electon-timeout", "5s")?.hasSuffix("'--election-timeout-ms'?")
                == true)
        #expect(
            complaint("member", "list", "--detailed")?.hasSuffix("'--detailed-exit-codes'?") == true
        )
        #expect(complaint("status", "--xyzzyxyzzy") == nil)
        for (command, flag) in [("status", "--all"), ("run", "--min-memory"), ("run", "--https")] {
            #expect(complaint(command, flag)?.hasSuffix("--help' lists the options") == true)
        }
    }

    @Test func `times may have units, and other words stay as they are`() {
        #expect(
            KraftNode.respelt([
                "kv", "put", "--timeout", "5s", "1m", "--ttl-ms=1m", "--", "--timeout", "5s",
            ])
                == [
                    "kv", "put", "--timeout", "5000", "1m", "--ttl-ms=60000", "--", "--timeout",
                    "5s",
                ])
        #expect(KraftNode.respelt(["status", "--timeout", "soon"]).last == "soon")
    }

    @Test func `a list of nodes needs neither scheme nor port`() {
        #expect(
            NodeList(argument: "a, HTTPS://b/,[::1]:9,")?.urls == [
                "http://a:8001", "https://b", "http://[::1]:9",
            ])
        for bad in ["ftp://a", "a:x", "a:99999", "http://"] {
            #expect(NodeList(argument: bad) == nil, "\(bad)")
        }
    }

    @Test func `names stay text in tables`() {
        var table = TextTable("name")
        table.add("a\u{1B}[2J\r\n\u{202E}é")
        #expect(table.lines[1] == #"a\u{1b}[2J\r\n\u{202e}é"#)
    }

    @Test("takes a negative amount as its own word, or after an equals sign")
    func negativeIncrement() throws {
        for words in [["--by", "-5"], ["--by=-5"]] {
            let command = try KraftNode.parseAsRoot(["kv", "increment", "n"] + words)
            #expect((command as? KeyCommand.Increment)?.by == -5)
        }
    }

    @Test("lets the demo write for a second or for a day", arguments: [1, 5, 86_400])
    func demoTimes(seconds: Int) throws {
        let command = try KraftNode.parseAsRoot(["demo", "--for", "\(seconds)"])
        #expect((command as? DemoCommand)?.seconds == seconds)
    }

    @Test("refuses a demo without time to write", arguments: ["0", "-1", "86401"])
    func demoLimits(seconds: String) {
        #expect(throws: (any Error).self) {
            _ = try KraftNode.parseAsRoot(["demo", "--for=\(seconds)"])
        }
    }
}

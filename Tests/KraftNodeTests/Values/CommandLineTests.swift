import Testing

@testable import kraft_node

@Suite("The command line")
struct CommandLineTests {
    private func isUnbuilt(_ arguments: [String]) throws -> Bool {
        try KraftNode.parseAsRoot(arguments) is any UnbuiltCommand
    }

    @Test(
        "has help for what isn't built, which otherwise takes any arguments",
        arguments: ["bench"])
    func unbuilt(name: String) throws {
        #expect(try isUnbuilt([name]))
        #expect(try isUnbuilt([name, "x", "--url", "y"]))
        #expect(try !isUnbuilt([name, "--help"]))
        #expect(try !isUnbuilt([name, "x", "--url", "y", "-h"]))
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

import Foundation
import Testing

@testable import kraft_bench

@Suite("The benchmark of the README's program")
struct ReadmeLoadTests {
    private func text(of path: String) throws -> String {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        return try String(contentsOf: root.appending(path: "../../\(path)"), encoding: .utf8)
    }

    @Test("has the README's state machine and keyspace, to the letter")
    func sameText() throws {
        let readme = try text(of: "README.md")
        let machine = try #require(readme.firstMatch(of: /(?s)struct Balances.*?\n}\n/)).output
        #expect(try text(of: "Benchmarks/kraft-bench/Node/Balances.swift").hasSuffix(machine))
        let keyspace = try #require(readme.firstMatch(of: /kraft\.keyspace\(.*/)).output
        #expect(try text(of: "Benchmarks/kraft-bench/Node/Accounts.swift").contains(keyspace))
    }

    @Test("runs each task on one node", arguments: AccountLoad.all)
    func tasks(_ load: AccountLoad) {
        #expect((0..<3).flatMap { load.taskNumbers(onNode: $0, of: 3) } == Array(0..<load.tasks))
    }

    @Test("reads a load from an argument, and refuses a malformed one")
    func argument() {
        #expect(AccountLoad(argument: "closure:64")?.defaultValueDescription == "closure:64")
        for text in ["closure", "closure:0", "closure:1:2", "other:1", ":1"] {
            #expect(AccountLoad(argument: text) == nil)
        }
    }

    @Test("notices a lost transfer, although the total is right")
    func lostTransfer() {
        func checksum(_ amounts: [(Int, to: Int)]) -> Checksum {
            amounts.reduce(into: Checksum()) { $0.add($1.0, to: $1.to) }
        }
        let acknowledged = checksum([(1, to: 0), (-2, to: 0), (2, to: 1)])
        #expect(acknowledged == checksum([(-1, to: 0), (2, to: 1)]))
        #expect(acknowledged != checksum([(1, to: 0), (0, to: 1)]))
    }
}

import ArgumentParser
import Testing

@testable import kraft_bench

@Suite("The benchmark's command line")
struct OptionTests {
    @Test("lists of counts are taken whole, or not at all")
    func lists() {
        #expect(CountList(argument: "1, 10,100")?.counts == [1, 10, 100])
        #expect(CountList(argument: "1,,2") == nil)
        #expect(CountList(argument: "1,x") == nil)
        #expect(CountList(argument: "") == nil)
    }

    @Test(
        "what makes no sense is refused",
        arguments: [
            ["writes", "--rate", "0"], ["writes", "--rate", "100", "--clients", "async"],
            ["writes", "--rate", "100", "--in-flight", "3"], ["writes", "--skew", "-1"],
            ["writes", "--batch", "4"], ["writes", "--runs", "0"], ["writes", "--seconds", "0"],
            ["idle", "--groups", "0"], ["growth", "--groups", "1,0"],
            ["writes", "--loops", "2", "--clients", "async-on-loop"], ["loops", "--loops", "0"],
            ["neighbour", "--nodes", "0"], ["fail-over", "--groups", "2"],
            ["targets", "--only", "nothing like it"], ["routed", "--groups", "0"],
            ["splits", "--size-mb", "100", "--move-mb", "60"],
            ["splits", "--size-mb", "1", "--move-mb", "1", "--keys", "500"],
            ["transactions", "--groups", "1,5", "--keys", "4"], ["transactions", "--hot", "4"],
            ["keyspaces", "--few", "10", "--many", "9"], ["keyspaces", "--tasks", "3"],
            ["readme", "--accounts", "2"],
        ])
    func refused(_ arguments: [String]) {
        #expect(throws: (any Error).self) { try KraftBench.parseAsRoot(arguments) }
    }

    @Test(
        "every subcommand has defaults",
        arguments: [
            "writes", "reads", "idle", "start-up", "fail-over", "growth", "sweep", "away",
            "loops", "neighbour", "targets", "routed", "splits", "placement",
            "transactions", "keyspaces", "readme",
        ])
    func defaults(_ command: String) throws {
        _ = try KraftBench.parseAsRoot([command])
    }
}

import ArgumentParser

/// Measures what a program gets that is written like the README's.
struct ReadmeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "readme",
        abstract: "Measures the README's state machine through the public interface.",
        discussion: "Each run starts three nodes, and measures each load for --seconds.")

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "Each is a call and its tasks on all nodes together. The calls are "
                + AccountLoad.Call.allCases.map(\.rawValue).joined(separator: ", ") + ".",
            valueName: "call:tasks"))
    var loads: [AccountLoad] = AccountLoad.all
    @Option(help: "Accounts, from which each call draws evenly.") var accounts: Int = 10_000
    @Option(help: "Seconds of the same load before measuring.") var warmup: Double = 0.5
    @OptionGroup var series: SeriesOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--accounts", accounts, 3...1_000_000)
        try require("--warmup", warmup, 0...86_400)
    }

    func run() async throws {
        let run = ReadmeRun(
            loads: loads, accountCount: accounts, runs: series.runs,
            seconds: common.seconds ?? 2, warmupSeconds: warmup)
        try await CommandRun.make(common, html: series.html, run.measure)
    }
}

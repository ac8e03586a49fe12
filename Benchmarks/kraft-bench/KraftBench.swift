import ArgumentParser
import Foundation

/// The command line of `kraft-bench`.
@main
struct KraftBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kraft-bench",
        abstract: "Measures three nodes on loopback, with a durable log, and checks the result.",
        discussion: """
            Exit codes: 0 fine, 64 usage error, 70 the check of the result failed or something \
            broke, 130 interrupted.
            """,
        subcommands: [
            WritesCommand.self, ReadsCommand.self, IdleCommand.self, StartUpCommand.self,
            FailOverCommand.self, GrowthCommand.self, SweepCommand.self, LoopsCommand.self,
            NeighbourCommand.self, AwayCommand.self, RoutedCommand.self, SplitsCommand.self,
            TransactionsCommand.self, KeyspacesCommand.self, PlacementCommand.self,
            SlowMachineCommand.self, SQLiteInsertsCommand.self, SQLiteRestartCommand.self,
            VectorsCommand.self, RoutersCommand.self, CacheCommand.self, ReadReplicaCommand.self,
            ChangesCommand.self, SQLiteTransfersCommand.self, SQLiteMigrationCommand.self,
            SQLiteOpeningCommand.self, TenantsCommand.self, TenantCallsCommand.self,
            DirectorySizeCommand.self,
            ReadmeCommand.self, DecisionsCommand.self, SpreadCommand.self, TargetsCommand.self,
            NodeCommand.self,
        ],
        defaultSubcommand: WritesCommand.self)

    @MainActor static func main() async {
        // This must come before the first suspension, which gives the main thread to Dispatch.
        if CommandLine.arguments.dropFirst().first.flatMap(ReadmeGuardCommand.Call.init(rawValue:))
            != nil
        {
            ReadmeGuardCommand.main(Array(CommandLine.arguments.dropFirst()))
        }
        await main(nil)
    }
}

/// Why a run could not be made or its result can't be trusted.
struct BenchFailure: Error, CustomStringConvertible, Sendable {
    static let exitCode = ExitCode(70)

    var description: String
    init(_ description: String) { self.description = description }
}

/// Prints a message on standard error.
func complain(_ message: String) {
    try? FileHandle.standardError.write(contentsOf: Data("kraft-bench: \(message)\n".utf8))
}

/// Prints the progress if standard error is a terminal, but not into a log file.
func progress(_ message: String) {
    if isatty(STDERR_FILENO) != 0 { complain(message) }
}

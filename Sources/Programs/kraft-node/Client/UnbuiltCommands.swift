import ArgumentParser

/// A subcommand of the contract that isn't implemented yet. It reports that, whatever its
/// arguments.
protocol UnbuiltCommand: ParsableCommand {
    static var name: String { get }
    var arguments: [String] { get }
}

extension UnbuiltCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: name, abstract: "(not built yet)")
    }

    func run() throws {
        complain("not_implemented: \(Self.name) isn't built yet")
        throw NodeExit.internalError
    }
}

struct BenchCommand: UnbuiltCommand {
    static let name = "bench"
    @Argument(parsing: .allUnrecognized) var arguments: [String] = []
}

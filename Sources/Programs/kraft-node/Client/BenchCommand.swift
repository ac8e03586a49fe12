import ArgumentParser

/// Hidden. It only points to the program that measures.
struct BenchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench", abstract: "See kraft-bench.", shouldDisplay: false)

    @Argument(parsing: .allUnrecognized) var arguments: [String] = []

    func run() throws {
        complain("not_implemented: the benchmarks are a program of their own, kraft-bench")
        throw NodeExit.internalError
    }
}

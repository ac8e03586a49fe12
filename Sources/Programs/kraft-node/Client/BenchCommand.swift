import ArgumentParser

/// `kraft-node bench`: a hidden command that only tells the user that the benchmarks are a separate
/// program, `kraft-bench`.
struct BenchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench", abstract: "See kraft-bench.", shouldDisplay: false)

    @Argument(parsing: .allUnrecognized) var arguments: [String] = []

    func run() throws {
        complain("not_implemented: the benchmarks are a program of their own, kraft-bench")
        throw NodeExit.internalError
    }
}

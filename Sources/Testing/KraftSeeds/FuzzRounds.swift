/// The rounds of a fuzz test. By default it runs a fixed number, starting with seed 1, so every run
/// is the same. The environment can change that:
///
/// - `KRAFT_FUZZ_FACTOR`: multiplies the number of rounds.
/// - `KRAFT_FUZZ_FROM`: the first seed, to run new seeds.
/// - `KRAFT_FUZZ_ROUNDS`: the number of rounds; 1 replays a single round that failed.
package struct FuzzRounds: Sendable {
    package let seeds: Range<UInt64>

    /// - Parameter count: How many rounds a normal test run takes.
    /// - Parameter environment: The environment of the process.
    // ordered: looked up only
    package init(_ count: Int, environment: [String: String]) {
        func number(_ name: String) -> UInt64? { environment[name].flatMap { UInt64($0) } }
        let first = number("KRAFT_FUZZ_FROM") ?? 1
        let wanted =
            number("KRAFT_FUZZ_ROUNDS")
            ?? UInt64(count).multipliedReportingOverflow(by: number("KRAFT_FUZZ_FACTOR") ?? 1)
            .partialValue
        seeds = first..<(first.addingReportingOverflow(wanted).overflow ? first : first + wanted)
    }

    /// Runs a round for each seed, each with its own random numbers.
    package func run<E: Error>(_ round: (inout ByteMutator) throws(E) -> Void) throws(E) {
        for seed in seeds {
            var mutator = ByteMutator(seed: seed)
            try round(&mutator)
        }
    }

    /// The environment variables that run only the round of this seed.
    package static func reproduction(_ seed: UInt64) -> String {
        "KRAFT_FUZZ_FROM=\(seed) KRAFT_FUZZ_ROUNDS=1"
    }
}

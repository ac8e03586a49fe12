import Foundation
import Testing

extension ProcessTests {
    @Suite("kraft-chaos")
    struct ChaosToolTests {
        @Test("finds the history of real nodes under kill, stop and partition linearizable")
        func short() async throws {
            try await run(["--operations", "8000", "--seconds", "15"])
        }

        @Test("spoils folders one after the other; nodes come back or refuse, and nothing is lost")
        func disks() async throws {
            try await run(
                ["--disks", "--operations", "40000", "--seconds", "45"])
        }

        @Test("splits, merges and moves groups while leaders die: nothing is lost, nothing twice")
        func splits() async throws {
            try await run(
                ["--splits", "--changes", "5", "--seconds", "60"])
        }

        @Test("money moves between groups under all that, and each transaction is one moment")
        func bank() async throws {
            try await run(
                ["--bank", "--operations", "20000", "--seconds", "20"],
                expecting: ": strictly serializable, nothing lost")
        }

        @Test("nodes are restarted one after the other, and clients in sessions see no error")
        func upgrade() async throws {
            try await run(
                [
                    "--upgrade-from", NodeProcess.executable, "--operations", "300", "--seconds",
                    "450",
                ], expecting: ": linearizable, all replicas equal")
        }

        private func run(
            _ arguments: [String],
            expecting verdict: String = ": linearizable"
        ) async throws {
            let history = FileManager.default.temporaryDirectory
                .appendingPathComponent("kraft-chaos-\(UUID().uuidString).jsonl")
            defer { try? FileManager.default.removeItem(at: history) }
            let (status, output, errors) = try await TestCluster.command(
                arguments + ["--history", history.path], of: "kraft-chaos", within: HangLimit.run)
            #expect(status == 0 && output.contains(verdict), "\(output)\(errors)")
            let lines = output.split(separator: "\n")
            if let summary = lines.first(where: { $0.hasPrefix("summary:") }) { print(summary) }
        }
    }
}

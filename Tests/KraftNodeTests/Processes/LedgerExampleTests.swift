import Foundation
import KraftHarness
import Testing

extension ProcessTests {
    @Suite struct LedgerExample {
        @Test(arguments: [["outgrow-memory", "16"], ["roll-out"]])
        func `the SQL example keeps its rows through kills, a split, a new node and a migration`(
            command: [String]
        ) async throws {
            let ledger = URL(filePath: NodeProcess.executable + "/../ledger").standardized
            let script = URL(filePath: #filePath + "/../../../../Examples/Ledger/\(command[0])")
            // Other tests take their ports from 20,000 on, and the other examples below 16,000.
            let port = Int.random(in: 16_000..<19_800)
            let process = try NodeProcess(
                [ledger.path] + command.dropFirst() + ["\(port)"], of: script.standardized.path)
            let status = try? await process.waitForExit(HangLimit.run)
            // With SIGKILL the script would leave its nodes behind.
            process.send(signal: SIGTERM)
            #expect(status == 0, "\(process.output)\(process.errors.suffix(4_000))")
        }
    }
}

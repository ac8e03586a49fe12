import Foundation
import KraftHarness
import Testing

extension ProcessTests {
    @Suite struct LedgerExample {
        @Test func `the SQL example keeps its rows through kills, a split and a new node`()
            async throws
        {
            let ledger = URL(filePath: NodeProcess.executable + "/../ledger").standardized
            let script = URL(filePath: #filePath + "/../../../../Examples/Ledger/outgrow-memory")
            let process = try NodeProcess([ledger.path, "16"], of: script.standardized.path)
            let status = try? await process.waitForExit(.seconds(200))
            // With SIGKILL the script would leave its nodes behind.
            process.send(signal: SIGTERM)
            #expect(status == 0, "\(process.output)\(process.errors.suffix(4_000))")
        }
    }
}

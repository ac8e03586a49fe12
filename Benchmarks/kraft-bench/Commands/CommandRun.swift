import ArgumentParser
import Foundation
import KraftHarness

/// Runs any measuring command, and leaves nothing behind, however it ends.
enum CommandRun {
    /// Measures in a temporary folder and prints the results. Throws an exit code.
    static func make<Result: Presentable>(
        _ common: CommonOptions, html: String? = nil,
        _ body: (_ folder: String, _ remains: Remains) async throws -> Result
    ) async throws {
        do {
            let remains = try Remains("kraft-bench", in: common.dataParent())
            remains.endOnSignals()
            defer { remains.end() }
            let report = try await body(remains.folder, remains)
            remains.end()
            print(try common.json ? Report.json(report) : report.table())
            if let html {
                try report.page().html().write(toFile: html, atomically: true, encoding: .utf8)
            }
            guard report.isSound else { throw BenchFailure.exitCode }
        } catch let code as ExitCode {
            throw code
        } catch {
            complain("\(error)")
            throw BenchFailure.exitCode
        }
    }
}

import Foundation
import KraftHarness
import Testing

@Suite("The README's first program")
struct ReadmeTests {
    private func text(of path: String) throws -> String {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appending(path: "../..")
        return try String(contentsOf: root.appending(path: path), encoding: .utf8)
    }

    @Test("is, to the letter, the example that these tests run")
    func sameText() throws {
        let program = try text(of: "Examples/FirstProgram/main.swift")
        #expect(try text(of: "README.md").contains("```swift\n" + program + "```\n"))
        let machine = try #require(program.firstMatch(of: /(?s)\/\/\/ Balances.*?\n}\n/)).output
        #expect(try text(of: "Examples/Accounts/main.swift").contains(machine))
    }

    @Test("prints the balance, and finds its data when it is run again")
    func runs() async throws {
        let remains = try Remains("kraft-test")
        defer { remains.end() }
        let program = URL(fileURLWithPath: NodeProcess.executable).deletingLastPathComponent()
            .appending(path: "first-program").path
        for balance in [3, 6] {
            // The program keeps its data in its working directory.
            let process = try NodeProcess(
                ["-c", #"cd "$0" && exec "$1""#, remains.folder, program], of: "/bin/sh")
            defer { process.destroy() }
            let status = try await process.waitForExit(HangLimit.run)
            #expect(status == 0, "\(process.errors)")
            #expect(process.output == "ada has \(balance)\n")
        }
    }
}

import Foundation
import KraftSwarm
import Testing

@Suite struct EditTableTests {
    private func row(_ cells: [String]) -> String { "| \(cells.joined(separator: " | ")) |" }

    @Test func `the guide's table says what each deployment of each edit does`() throws {
        let root = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../..")
        let guide = try String(
            contentsOf: root.appending(path: "docs/reference/program-edits.md"), encoding: .utf8)
        let header = row(["edit", "kind"] + VersionRun.Way.allCases.map(\.rawValue))
        let rows = guide.components(separatedBy: "\n").drop { $0 != header }.dropFirst(2).prefix {
            $0.hasPrefix("|")
        }
        #expect(rows.count == ProgramEdit.all.count)
        for (edit, written) in zip(ProgramEdit.all, rows) {
            let cells: [String] = VersionRun.Way.allCases.map { way in
                let run = VersionRun(edit, way, seed: 1, isCalm: true)
                guard let violation = run.run().violations.first else {
                    return run.refusal == nil ? "works" : "refused"
                }
                return "\(violation)"
            }
            #expect(row([edit.name, edit.kind.rawValue] + cells) == written)
        }
    }
}

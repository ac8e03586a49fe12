import Foundation
import Testing

@testable import KraftMultiRaft

@Suite("The folder of a removed replica", .hangLimit)
struct SuccessorFolderTests {
    private final class IgnoredCall: Call, @unchecked Sendable {
        override func completed(_: Int, _: Completion.Outcome, reply: UnsafeRawBufferPointer) {}
        override func fail(_: KraftError) {}
        override func abandon() {}
    }

    /// Removes the group, and creates another with its name. Returns whether the file is still there
    /// a while later. The loop is blocked meanwhile, so the removal can't count as durable.
    private func replace(_ name: GroupName, on driver: NodeDriver, keeps path: String) -> Bool? {
        guard let slot = driver.engine.slot(of: name),
            let box = driver.machines.firstBox(for: name),
            let token = driver.calls.add(IgnoredCall(group: name)),
            (try? driver.remove(slot, isReplaced: false, token: token)) != nil
        else { return nil }
        driver.openGroup(
            name, voters: [1], options: GroupOptions(), box: box, call: OpeningCall(group: name))
        driver.loopTurnEnds()
        Thread.sleep(forTimeInterval: 0.3)
        return FileManager.default.fileExists(atPath: path)
    }

    @Test func `a successor leaves it alone until the removal is durable`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) {
                $0.snapshots.entryLimit = 20
                $0.machines = MachineProvider { $0.string == "g" ? DiskAccounts() : nil }
            }
            let group = try await kraft.createGroup("g") { DiskAccounts() }
            for _ in 0..<50 { _ = try await group.propose(.init(account: "a")) }
            let path = "\(cluster.folder)/1/state/g/state"
            try await eventually("it has persisted") {
                FileManager.default.fileExists(atPath: path)
            }
            let name = try GroupName(checking: "g")
            let runtime = try await kraft.runtime(adapter: nil)
            #expect(await runtime.run { replace(name, on: $0, keeps: path) } == .some(true))
            let successor = try await kraft.createGroup("g") { DiskAccounts() }
            #expect(try await successor.read(.accounts(.total)) == 0)
        }
    }
}

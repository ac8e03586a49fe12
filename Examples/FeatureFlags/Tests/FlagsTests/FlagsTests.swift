import Kraft
import KraftTestKit
import Testing

@testable import Flags

/// Three complete nodes with simulated disks, network and clocks. Each seed gives another run.
@Test("No acknowledged change is lost", arguments: UInt64(1)...20)
func noChangeIsLost(seed: UInt64) {
    let simulation = Simulation(seed: seed, nodes: 3, groups: ["flags"]) { _ in Flags() }
    simulation.run(for: .seconds(2))
    var acknowledged: [String] = []
    for round in 0..<30 {
        let name = "flag \(round)"
        let command = Flags.Command.set(name: name, percent: 50, version: 0)
        simulation.propose(on: simulation.nodeIDs[round % 3], group: "flags", command) { outcome in
            if outcome.isDone { acknowledged.append(name) }
        }
        if round == 5 { simulation.crash(simulation.leader(of: "flags") ?? 1) }
        if round == 12 { for node in simulation.nodeIDs { simulation.restart(node) } }
        if round == 15 { simulation.partition([2]) }
        if round == 22 { simulation.heal() }
        simulation.run(for: .milliseconds(200))
    }
    let isInStep = simulation.run(atMost: .seconds(30)) { simulation.isInStep("flags") }
    #expect(isInStep && simulation.violations.isEmpty)
    let flags = simulation.machine(of: "flags", on: 1)
    let lost = acknowledged.filter { flags?.answer($0) == nil }
    #expect(!acknowledged.isEmpty && lost.isEmpty)
}

private func entry(_ index: UInt64) -> ApplyContext { ApplyContext(index: LogIndex(index)) }

@Test func aChangeOfAnOldVersionIsRefused() {
    var flags = Flags()
    let made = flags.apply(.set(name: "a", percent: 10, version: 0), at: entry(1))
    #expect(made == .done(Flags.Flag(percent: 10, version: 1)))
    let late = flags.apply(.set(name: "a", percent: 20, version: 0), at: entry(2))
    #expect(late == .changed(Flags.Flag(percent: 10, version: 1)))
    let gone = flags.apply(.remove(name: "a"), at: entry(3))
    #expect(gone == .done(nil))
    #expect(flags.records.isEmpty)
}

@Test func aShareOfTheUsersHasAFeature() {
    let flag = Flags.Flag(percent: 30, version: 1)
    let users = (0..<10_000).filter { flag.isOn(for: "user \($0)") }
    #expect((2_800...3_200).contains(users.count))
}

/// The logs of running nodes contain these bytes. Don't release a change that can't read them.
@Test func commandsOfVersionOneAreStillRead() throws {
    let bytes: [UInt8] = [
        0xBF, 0x66, 0x72, 0x65, 0x6D, 0x6F, 0x76, 0x65,  // { "remove":
        0xBF, 0x64, 0x6E, 0x61, 0x6D, 0x65, 0x61, 0x61, 0xFF, 0xFF,  // { "name": "a" } }
    ]
    try bytes.withUnsafeBytes { bytes in
        var reader = ByteReader(bytes)
        guard case .remove(let name) = try Flags.Command(from: &reader) else {
            Issue.record("another command")
            return
        }
        #expect(name == "a")
    }
}

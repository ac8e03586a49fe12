import KraftEngine
import KraftMachines
import KraftTestKit
import RaftCore
import Testing

private struct Blobs: RecordStateMachine {
    struct Edit: Codable, BinaryCodable {
        var key: String
        /// Nil deletes the key.
        var bytes: [UInt8]?
    }

    var records = Records<[UInt8]>()

    static func key(of edit: Edit) -> String { edit.key }
    static func addsData(_ edit: Edit) -> Bool { edit.bytes != nil }

    mutating func apply(_ edit: Edit, at context: ApplyContext) -> Bool {
        records[edit.key] = edit.bytes
        return true
    }

    func answer(_ key: String) -> Int { records[key]?.count ?? 0 }
}

@Suite("Scenarios: the reserve of a disk")
struct DiskReserveScenarios {
    private final class Disks {
        let groups = ["a", "b", "c", "d"]
        let simulation: Simulation<Blobs>

        init(seed: UInt64) {
            var options = SimulationOptions()
            (options.disk.sizeBytes, options.log.segmentSizeBytes) = (4 << 20, 128 << 10)
            (options.log.budgetSizeBytes, options.limits.commandSizeBytes) = (1 << 20, 12 << 10)
            options.network.portions = .whole
            simulation = Simulation(seed: seed, groups: groups, options: options) { _ in Blobs() }
            measure()
            simulation.run(for: .seconds(3))
        }

        private func measure() {
            for node in simulation.nodeIDs { simulation.measureDisk(node) }
            simulation.after(.milliseconds(20)) { [weak self] in self?.measure() }
        }

        func edit(_ number: Int, sizeBytes: Int?) -> RequestOutcome<Bool> {
            let bytes = sizeBytes.map { [UInt8](repeating: 7, count: $0) }
            let request = simulation.propose(
                on: 1, group: groups[number % groups.count], .init(key: "\(number)", bytes: bytes))
            _ = simulation.run(atMost: .seconds(6)) { simulation.isEnded(request) }
            return simulation.outcome(of: request)
        }

        /// Returns how many keys were taken until writes were refused for good.
        func fill() -> Int {
            var count = 0
            while count < 1_000 {
                if !edit(count, sizeBytes: 8_000).isDone {
                    simulation.run(for: .seconds(10))
                    guard edit(count, sizeBytes: 8_000).isDone else { break }
                }
                count += 1
            }
            return count
        }
    }

    @Test(arguments: SearchSize.sample(UInt64(1)...2))
    func `full disks take deletions, and give the space back`(seed: UInt64) {
        let disks = Disks(seed: seed)
        let count = disks.fill()
        #expect((150..<500).contains(count), "data gets over a quarter of the disk")
        guard case .refused(.diskFull) = disks.edit(count, sizeBytes: 8_000) else {
            Issue.record("the refusal doesn't name the disk")
            return
        }
        for node in disks.simulation.nodeIDs {
            let read = disks.simulation.read(on: node, group: "a", "0")
            disks.simulation.run(for: .seconds(1))
            #expect(disks.simulation.answer(of: read).value == 8_000)
        }
        #expect((0..<count).allSatisfy { disks.edit($0, sizeBytes: nil).isDone })
        disks.simulation.run(for: .seconds(10))
        #expect(disks.fill() > count * 3 / 4)
        #expect(disks.simulation.violations.isEmpty)
    }

    @Test func `one full disk stops no write, but a second one does`() {
        let disks = Disks(seed: 3)
        // The reserve follows the size of the data.
        #expect((0..<40).allSatisfy { disks.edit(100 + $0, sizeBytes: 8_000).isDone })
        disks.simulation.putForeignData(on: 2, leaving: 200 << 10)
        disks.simulation.run(for: .seconds(4))
        #expect(disks.groups.allSatisfy { disks.simulation.leader(of: $0) != 2 })
        #expect((0..<8).allSatisfy { disks.edit($0, sizeBytes: 100).isDone })
        disks.simulation.putForeignData(on: 3, leaving: 200 << 10)
        disks.simulation.run(for: .seconds(4))
        #expect(disks.edit(0, sizeBytes: 100).isRefused)
        #expect(disks.edit(0, sizeBytes: nil).isDone)
        disks.simulation.putForeignData(on: 3, leaving: nil)
        disks.simulation.run(for: .seconds(1))
        #expect(disks.edit(0, sizeBytes: 100).isDone)
    }
}

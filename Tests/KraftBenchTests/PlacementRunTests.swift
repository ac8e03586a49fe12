import Testing

@testable import kraft_bench

@Suite("The simulated cluster of the benchmark")
struct PlacementRunTests {
    @Test("each phase ends with all replicas in place, and no worse arranged than before")
    func phases() throws {
        let report = try PlacementRun(nodes: 30, groups: 600, datacenters: 3).measure()
        #expect(report.phases.count == 3)
        for phase in report.phases {
            #expect(phase.rounds > 0 && phase.after.missingReplicas == 0, "\(phase)")
        }
        #expect(report.phases[0].after.replicaImbalance < report.phases[0].before.replicaImbalance)
        #expect(report.phases[1].before.missingReplicas > 0)
    }

    @Test("what a node reports grows with its groups, what it fetches only with the changes")
    func traffic() throws {
        let few = try PlacementRun(nodes: 30, groups: 300, datacenters: 1).measure().table
        let many = try PlacementRun(nodes: 30, groups: 900, datacenters: 1).measure().table
        #expect(many.reportBytes > 2 * few.reportBytes)
        #expect(many.splitBytes < few.splitBytes + 10)
        #expect(many.splitBytes < many.wholeBytes)
    }
}

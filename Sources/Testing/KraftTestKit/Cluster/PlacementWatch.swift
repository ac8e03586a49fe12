import KraftControl
import KraftDirectory

/// Follows the steps of placement on all nodes of a `SimulatedCluster`. Now and then it kills the
/// directory's leader before, during or after such a step.
package final class PlacementWatch {
    private enum Moment: CaseIterable { case before, during, after }

    private static let expulsion: String = "an expulsion"
    private static let steps: [String] = [
        "an entry", "a publication", "a removal", "the end of a plan", "a change of members",
        "a transfer", "a split", "a merge", "a move", expulsion,
    ]

    private let simulation: Simulation<AnyMachine>
    private var random: SeededRandom
    /// Of 1,000 opportunities, at how many the directory's leader is killed.
    private let deathPermille: Int
    /// How often the directory's leader may still be killed.
    package var deathsLeft: Int = 0
    package private(set) var counts: Counts = Counts(
        ["automatic splits", "automatic merges", "slices after the first", "readmissions"]
            + steps.flatMap { step in Moment.allCases.map { name(of: $0, step) } })
    /// The last directory command or order that a node has issued, and when.
    package private(set) var lastAction: (time: Nanoseconds, what: String) = (.zero, "nothing")
    /// The newest table that any node has had.
    package private(set) var newest: DirectoryTable = DirectoryTable()

    init(_ simulation: Simulation<AnyMachine>) {
        self.simulation = simulation
        random = SeededRandom(seed: simulation.seed, stream: 6_003)
        deathPermille = random.pick(0, 30, 100, 300)
    }

    func note(_ step: ControlStep, on node: NodeID) {
        switch step {
        case .willPerform(let effect):
            let steps: [String] = effect.steps
            if !steps.isEmpty { lastAction = (simulation.now, "\(effect)") }
            for name in steps {
                if dies(node, .before, name) || dies(node, .during, name) { return }
            }
        case .didPerform(.learn(let table)) where table.version > newest.version: newest = table
        case .didPerform(.log(let reason)): simulation.note(reason)
        case .didPerform(.readmit): counts.count("readmissions")
        case .didPerform(let effect):
            if case .propose(.begin(let goal)) = effect { counts.count("automatic \(goal.kind)s") }
            _ = effect.steps.contains { dies(node, .after, $0) }
        case .gaveSlice(let percent): if percent > 0 { counts.count("slices after the first") }
        }
    }

    private static func name(of moment: Moment, _ step: String) -> String {
        "directory's leader killed \(moment) \(step)"
    }

    /// Draws whether the node, if it leads the directory, is killed at this moment. If so,
    /// schedules the kill and a restart.
    private func dies(_ node: NodeID, _ moment: Moment, _ step: String) -> Bool {
        guard deathsLeft > 0, random.chance(deathPermille),
            simulation.leader(of: GroupName.directory.string) == node
        else { return false }
        deathsLeft -= 1
        counts.count(PlacementWatch.name(of: moment, step))
        simulation.note("node \(node) is to die \(moment) \(step)")
        let losesPower: Bool = random.chance(500)
        // Without a delay, the kill comes before the node's next job.
        simulation.after(.microseconds(moment == .during ? random.number(in: 1...3_000) : 0)) {
            [simulation] in
            if losesPower { simulation.crash(node) } else { simulation.kill(node) }
        }
        simulation.after(.milliseconds(random.number(in: 10...1_000))) { [simulation] in
            simulation.restart(node)
        }
        return true
    }
}

extension NodeAgent.Effect {
    /// What the effect changes in the cluster, as in `PlacementWatch.steps`.
    fileprivate var steps: [String] {
        switch self {
        case .propose(.publish), .propose(.publishKeepingPins): ["a publication"]
        case .propose(.removeGroup): ["a removal"]
        case .propose(.end): ["the end of a plan"]
        case .propose, .advance: ["an entry"]
        case .expel: ["an expulsion"]
        case .order(let orders): orders.map(\.step)
        default: []
        }
    }
}

extension Action.Order {
    fileprivate var step: String {
        switch self {
        case .change: "a change of members"
        case .transfer: "a transfer"
        case .split, .own, .carve: "a split"
        case .merge: "a merge"
        case .move: "a move"
        case .remove: "a removal"
        }
    }
}

import KraftTestKit
import Testing

/// Explores every order of events after a split on three nodes: crashes, snapshots, replicas that lag
/// behind, and one disk that is lost for good. A new group serves from memory before its first state is
/// on any disk, so two rules protect that state. Each is needed.
@Suite struct FirstStateSearchTests {
    @Test func `two nodes can always continue the new group with all its writes`() {
        var search = FirstStateSearch(writes: 2)
        #expect(search.run() == nil)
        #expect(search.stateCount > 1_000)
    }

    @Test func `without either rule the first state can be lost`() {
        var search = FirstStateSearch(writes: 1)
        search.isParentKept = false
        #expect(search.run() != nil)
        search = FirstStateSearch(writes: 1)
        search.isMajorityAwaited = false
        #expect(search.run() != nil)
    }
}

struct FirstStateSearch {
    /// Rule 1: while a new group's state isn't on a node's disk, the parent's replica there keeps its
    /// snapshot from before the split and the log since.
    var isParentKept = true
    /// Rule 2: no replica of the parent takes a snapshot from after the split before the new group has
    /// committed an entry.
    var isMajorityAwaited = true

    private enum Parent: UInt8 {
        /// It doesn't have the entry that splits the group.
        case behind
        /// It can carry out the split, also again.
        case able
        /// It has a snapshot from after the split.
        case beyond
    }

    private enum Child: UInt8 {
        /// It votes, but has no state, and so takes no entries.
        case unborn
        /// It takes entries. Its state was made from the parent's log.
        case begun
        /// It has a snapshot.
        case saved
    }

    private struct Node: Hashable {
        var parent = Parent.behind
        var child = Child.unborn
        /// The new group's state is in memory.
        var isServing = false
        /// How many of the new group's writes are on disk.
        var writes: UInt8 = 0

        /// Whether a restart brings the new group's state back.
        var canRestore: Bool { child == .saved || child == .begun && parent == .able }
    }

    private struct State: Hashable {
        var nodes = [Node](repeating: Node(), count: 3)
        var lost: Int?
        var writes: UInt8 = 0

        var living: [Int] { nodes.indices.filter { $0 != lost } }
        var isSplit: Bool { nodes.count { $0.parent != .behind } >= 2 }
    }

    private let writeLimit: UInt8
    private var search = StateSearch<State>()
    var stateCount: Int { search.count }

    init(writes: UInt8) { writeLimit = writes }

    /// Returns the events that lead to a loss; nil if none do.
    mutating func run() -> String? {
        add(State(), cause: nil, "")
        while let (state, place) = search.next() {
            if let problem = problem(in: state) { return "\(problem):\(search.path(to: place))" }
            visitSuccessors(of: state, place)
        }
        return nil
    }

    private mutating func add(_ state: State, cause: Int?, _ event: @autoclosure () -> String) {
        search.add(state, after: cause, event())
    }

    /// What would be lost if all nodes restarted now.
    private func problem(in state: State) -> String? {
        let living = state.living.map { state.nodes[$0] }
        guard state.isSplit else { return nil }
        guard state.writes > 0 else {
            let isThere = living.contains { $0.parent == .able || $0.canRestore }
            return isThere ? nil : "nobody can make the first state"
        }
        // A leader needs the state and the longest log.
        let longest = living.map(\.writes).max() ?? 0
        guard longest == state.writes else { return "a write is lost" }
        return living.contains { $0.canRestore && $0.writes == longest }
            ? nil : "nobody can lead the new group"
    }

    // MARK: Events

    private mutating func visitSuccessors(of state: State, _ cause: Int) {
        for place in state.living {
            visitParent(of: state, place, cause)
            visitChild(of: state, place, cause)
            if state.nodes[place].isServing {
                change(state, place, cause, "crashes") { $0.isServing = false }
            }
            if state.lost == nil, state.isSplit {
                var next = state
                next.lost = place
                add(next, cause: cause, "the disk of \(place) is lost")
            }
        }
    }

    private mutating func change(
        _ state: State, _ place: Int, _ cause: Int, _ event: String, _ body: (inout Node) -> Void
    ) {
        var next = state
        body(&next.nodes[place])
        add(next, cause: cause, "\(place) \(event)")
    }

    private mutating func visitParent(of state: State, _ place: Int, _ cause: Int) {
        let node = state.nodes[place]
        let isHeld = isParentKept && node.child == .begun
        if node.parent == .behind {
            // Somebody must still have the entry, if it is committed.
            if !state.isSplit || state.living.contains(where: { state.nodes[$0].parent == .able }) {
                change(state, place, cause, "gets the entry") { $0.parent = .able }
            }
        }
        if node.parent == .able, state.isSplit, !node.isServing, node.child != .saved {
            change(state, place, cause, "carries out the split") {
                $0.child = .begun
                $0.isServing = true
            }
        }
        let isSafe = !isMajorityAwaited || state.writes > 0
        // Nobody knows of the split before applying it.
        if node.parent == .able, node.child != .unborn, isSafe, !isHeld {
            change(state, place, cause, "compacts the parent's log") { $0.parent = .beyond }
        }
        let isOffered = state.living.contains { state.nodes[$0].parent == .beyond }
        if node.parent != .beyond, isOffered, !isHeld {
            change(state, place, cause, "installs the parent's snapshot") { $0.parent = .beyond }
        }
    }

    private mutating func visitChild(of state: State, _ place: Int, _ cause: Int) {
        let node = state.nodes[place]
        if node.child == .saved, !node.isServing {
            change(state, place, cause, "restores its snapshot") { $0.isServing = true }
        }
        guard node.isServing else { return }
        if node.child == .begun {
            change(state, place, cause, "saves the new group's state") { $0.child = .saved }
        }
        // It leads with the vote of another node, and commits with the same or the third one.
        let others = state.living.filter { $0 != place }
        guard others.contains(where: { state.nodes[$0].writes <= node.writes }) else { return }
        for other in others where state.nodes[other].writes <= node.writes {
            if state.nodes[other].child != .unborn {
                if state.writes < writeLimit {
                    var next = state
                    next.writes += 1
                    next.nodes[place].writes = next.writes
                    next.nodes[other].writes = next.writes
                    add(next, cause: cause, "\(place) commits a write with \(other)")
                }
            } else if node.child == .saved {
                change(state, other, cause, "gets the state from \(place)") {
                    $0.child = .saved
                    $0.writes = node.writes
                }
            }
        }
    }
}

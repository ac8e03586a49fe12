import KraftHarness
import RaftCore

/// Visits all states that a cluster can reach within its bounds, nearest first, so that the first
/// violation found is one that takes the fewest steps.
struct Search {
    struct Violation {
        /// Its name in the simulator's list.
        var invariant: String
        var what: String
        var path: [Cause]
    }

    /// The event that led from one state to the next.
    struct Cause {
        var node: Int
        var event: Event
        /// The node crashes before its disk has written the result.
        var isCutShort = false
    }

    enum End {
        case complete
        case violated(Violation)
        /// There were more states than `stateLimit`, or the caller ran out of time.
        case stopped
    }

    /// Limits memory: a state takes about 50 bytes, and three times that at the greatest distance.
    static let stateLimit = 60_000_000

    let bounds: Bounds
    private let layout: Cluster.Layout
    private(set) var table: NodeTable
    private var channels: ChannelTable
    /// Only without connections, where letters stay forever.
    private var relevance: Relevance?
    private var visited = WordMap(capacity: 1 << 20)
    /// For each state, by number: the state that it was reached from, and the cause.
    private var parents: [UInt32] = [0]
    private var causes: [UInt32] = [0]
    private var frontier: [UInt32] = []
    private var found: [UInt32] = []
    /// The state that is being changed, and the old values of its words.
    private var state: [UInt32]
    private var changed: [(word: Int, old: UInt32)] = []
    /// The hash of its nodes and channels for each renaming, now and before the change.
    private var sums: [UInt64]
    private var oldSums: [UInt64]
    private var broken: (invariant: String, what: String)?

    /// The distance of the last visited states, in steps.
    private(set) var depth = 0
    var stateCount: Int { parents.count }
    var nodeStateCount: Int { table.nodes.count }

    init(_ bounds: Bounds) {
        self.bounds = bounds
        // A change of members names the last node, so that one isn't interchangeable.
        let names = Renamings(of: bounds.replicas - (bounds.change == nil ? 0 : 1))
        layout = .init(nodes: bounds.replicas, isConnected: bounds.isConnected)
        table = NodeTable(names: names)
        channels = ChannelTable(isOrdered: bounds.isConnected, names: names)
        state = Array(repeating: 0, count: layout.width)
        sums = Array(repeating: 0, count: names.count)
        oldSums = sums
        for (place, node) in Search.start(bounds).enumerated() {
            state[place] = table.number(of: node)
        }
        if !bounds.isConnected, !bounds.hasSlowDisks {
            relevance = Relevance(&table, start: Array(state[..<bounds.replicas]), bounds)
        }
        noteStart()
        frontier = state
        load(0)
        _ = visited.insert(hash(), 0)
    }

    /// Either all replicas are new, or all follow the first one. No letters are in flight.
    static func start(_ bounds: Bounds) -> [Node] {
        let ids = (1...UInt32(bounds.replicas)).map { NodeID($0) }
        guard let membership = Membership(voters: ids) else { preconditionFailure("no group") }
        var nodes = membership.members.map { Node($0, membership, bounds) }
        guard bounds.startsLed else { return nodes }
        var letters = nodes[0].take(.timer) ?? []
        while true {
            for place in nodes.indices { letters += nodes[place].take(.written) ?? [] }
            guard !letters.isEmpty else { return nodes }
            let letter = letters.removeFirst()
            letters += nodes[Int(letter.to.node.rawValue) - 1].take(.arrival(0), letter) ?? []
        }
    }

    private mutating func noteStart() {
        for node in 0..<layout.nodes {
            let facts = table.facts[Int(state[node])]
            if facts.isLeader {
                state[layout.leaders] = UInt32(node + 1) << (4 * UInt32(facts.term))
            }
            committed = max(committed, facts.log & Search.mask(facts.commit))
        }
    }

    // MARK: Running

    /// - `isGoingOn`: called from time to time with the number of states so far. Returns whether to
    ///   continue.
    mutating func run(while isGoingOn: (Int) -> Bool = { _ in true }) -> End {
        var first = 0
        while !frontier.isEmpty {
            found.removeAll(keepingCapacity: true)
            let next = parents.count
            for place in 0..<(frontier.count / layout.width) {
                TrapReporter.number = UInt64(first + place)
                expand(place, number: first + place)
                if let broken {
                    return .violated(
                        .init(
                            invariant: broken.invariant, what: broken.what,
                            path: path(to: parents.count - 1)))
                }
                guard parents.count < Search.stateLimit,
                    place % 1_024 != 0 || isGoingOn(parents.count)
                else {
                    return .stopped
                }
            }
            swap(&frontier, &found)
            first = next
            depth += 1
        }
        return .complete
    }

    /// One line: what was searched, and how it ended.
    func summary(_ end: End, seconds: Double) -> String {
        let verdict =
            switch end {
            case .complete: "complete, 0 violations"
            case .violated(let violation): "VIOLATION \(violation.invariant)"
            case .stopped: "stopped, 0 violations so far"
            }
        return "explored \(bounds.name): \(stateCount) states up to \(depth) steps away, "
            + "\(nodeStateCount) of single replicas, \(Int(seconds * 10) / 10) s: \(verdict)"
    }

    func path(to number: Int) -> [Cause] {
        var path: [Cause] = []
        var number = number
        while number != 0 {
            let cause = causes[number]
            path.append(
                Cause(
                    node: Int(cause >> 28), event: NodeTable.event(cause & 0x7FF_FFFF),
                    isCutShort: cause & 0x800_0000 != 0))
            number = Int(parents[number])
        }
        return path.reversed()
    }

    private mutating func load(_ place: Int) {
        let start = place * layout.width
        for word in 0..<layout.width { state[word] = frontier[start + word] }
        for renaming in sums.indices {
            var sum: UInt64 = 0
            for node in 0..<layout.nodes { sum &+= table.hash(ofNode: state[node], renaming) }
            for word in layout.channelWords where state[word] != ChannelTable.empty {
                sum &+= channels.hash(of: state[word], renaming)
            }
            sums[renaming] = sum
            oldSums[renaming] = sum
        }
        changed.removeAll(keepingCapacity: true)
    }

    private mutating func set(_ word: Int, _ value: UInt32) {
        changed.append((word, state[word]))
        state[word] = value
    }

    private mutating func set(_ word: Int, words value: UInt64) {
        set(word, UInt32(truncatingIfNeeded: value))
        set(word + 1, UInt32(truncatingIfNeeded: value >> 32))
    }

    private mutating func setNode(_ node: Int, _ number: UInt32) {
        for renaming in sums.indices {
            sums[renaming] &+=
                table.hash(ofNode: number, renaming)
                &- table.hash(ofNode: state[node], renaming)
        }
        set(node, number)
    }

    private mutating func setChannel(_ word: Int, _ number: UInt32) {
        guard state[word] != number else { return }
        for renaming in sums.indices {
            sums[renaming] &+=
                channels.hash(of: number, renaming)
                &- channels.hash(of: state[word], renaming)
        }
        set(word, number)
    }

    /// Restores the state that was loaded.
    private mutating func undo() {
        while let (word, old) = changed.popLast() { state[word] = old }
        for renaming in sums.indices { sums[renaming] = oldSums[renaming] }
    }

    private mutating func expand(_ place: Int, number: Int) {
        load(place)
        for node in 0..<layout.nodes {
            for sender in 0..<layout.nodes {
                // Without connections a node has one channel for all letters to it.
                guard bounds.isConnected ? sender != node : sender == 0 else { continue }
                deliver(from: sender, to: node, number)
            }
            attempt(.written, nil, node, number)
            let isLeader = table.facts[Int(state[node])].isLeader
            attempt(.timer, isLeader ? .retry : .campaign, node, number)
            attempt(.suspicion, .suspicion, node, number)
            attempt(.crash, .crash, node, number)
            attempt(.proposal, .proposal, node, number)
            attempt(.read, .read, node, number)
            attempt(.forcedElection, .forcedElection, node, number)
            attempt(.change, .change, node, number)
            if node == 0 { attempt(.timeStep, .timeStep, node, number) }
            for other in 0..<layout.nodes where other != node {
                let id = NodeID(UInt32(other + 1))
                attempt(.transfer(to: id), .transfer, node, number)
                if bounds.isConnected { attempt(.beat(to: id), .beat, node, number) }
                if other > node {
                    attempt(.reconnection(to: id), .reconnection, node, number)
                }
            }
            if broken != nil { return }
        }
    }

    private mutating func deliver(from sender: Int, to node: Int, _ number: Int) {
        let word = layout.channel(from: sender, to: node)
        let letters = channels.letters(in: state[word])
        for letter in bounds.isConnected ? letters.prefix(1) : letters[...] {
            guard broken == nil else { return }
            if bounds.isConnected {
                setChannel(word, channels.removingFirst(from: state[word], table))
            }
            let event = Event.arrival(Int(letter))
            if advance(node, event) { keep(node, event, number) }
            undo()
            cutShort(event, node, number)
        }
    }

    /// Repeats the step, but the node crashes before its disk has written the result.
    private mutating func cutShort(_ event: Event, _ node: Int, _ number: Int) {
        guard bounds.cutsShort, broken == nil,
            spent(.crash) < Expense.crash.limit(bounds.budget)
        else { return }
        spend(.crash)
        if advance(node, event, isCutShort: true) {
            keep(node, event, number, isCutShort: true)
        }
        undo()
    }

    /// Lets an event occur on a node, if the budget allows it.
    private mutating func attempt(
        _ event: Event, _ expense: Expense?, _ node: Int, _ number: Int
    ) {
        guard broken == nil else { return }
        if let expense {
            guard spent(expense) < expense.limit(bounds.budget) else { return }
            spend(expense)
        }
        if happen(event, node) { keep(node, event, number) }
        undo()
        if event == .timer || event == .proposal { cutShort(event, node, number) }
    }

    /// Lets an event occur on a node, with all its consequences on other nodes.
    private mutating func happen(_ event: Event, _ node: Int) -> Bool {
        switch event {
        case .timeStep:
            for other in 0..<layout.nodes where !advance(other, event) { return false }
            return true
        case .reconnection(let id):
            let other = Int(id.rawValue) - 1
            cut(node, other)
            return advance(node, event)
                && advance(other, .reconnection(to: NodeID(UInt32(node + 1))))
        case .crash where bounds.isConnected:
            for other in 0..<layout.nodes where other != node { cut(node, other) }
            guard advance(node, event) else { return false }
            for other in 0..<layout.nodes where other != node {
                guard advance(other, .reconnection(to: NodeID(UInt32(node + 1)))) else {
                    return false
                }
            }
            return true
        default: return advance(node, event)
        }
    }

    private mutating func cut(_ node: Int, _ other: Int) {
        setChannel(layout.channel(from: node, to: other), ChannelTable.empty)
        setChannel(layout.channel(from: other, to: node), ChannelTable.empty)
    }

    /// One node's part of a step. Returns false if it can't occur or leaves the bounds.
    private mutating func advance(
        _ node: Int, _ event: Event, isCutShort: Bool = false
    ) -> Bool {
        let old = state[node]
        guard let step = table.step(old, event, isCutShort: isCutShort) else { return false }
        let facts = table.facts[Int(step.next)]
        guard bounds.contains(facts) else { return false }
        if old != step.next {
            setNode(node, step.next)
            if let relevance {
                let word = layout.channel(from: node, to: node)
                setChannel(
                    word,
                    channels.relevant(in: state[word], for: step.next, relevance, table))
            }
        }
        for place in step.letters {
            let letter = table.sent[place]
            let to = Int(table.letters[Int(letter)].to.node.rawValue) - 1
            let word = layout.channel(from: node, to: to)
            if let relevance, !relevance.contains(letter, for: state[to]) { continue }
            setChannel(word, channels.adding(letter, to: state[word], table))
        }
        if old != step.next {
            judge(
                node, from: old, to: step.next, event,
                isCrash: isCutShort || event == .crash)
        }
        return true
    }

    private mutating func keep(
        _ node: Int, _ event: Event, _ number: Int, isCutShort: Bool = false
    ) {
        guard visited.insert(hash(), 0) || broken != nil else { return }
        parents.append(UInt32(number))
        causes.append(
            UInt32(node) << 28 | (isCutShort ? 0x800_0000 : 0) | NodeTable.code(event))
        found += state
    }

    /// Equal for all states that differ only in the names of nodes.
    private func hash() -> UInt64 {
        var least = UInt64.max
        let leaders = state[layout.leaders]
        let read = state[layout.staleRead]
        for renaming in sums.indices {
            var sum = sums[renaming]
            if leaders != 0 { sum &+= StateEncoder.mix(renamed(leaders, renaming)) }
            if read != 0 {
                let reader = UInt64(table.names.name(of: Int(read & 15), renaming))
                sum &+= StateEncoder.mix(1 << 40 | UInt64(read & ~15) | reader)
            }
            least = min(least, sum)
        }
        let rest =
            StateEncoder.mix(committed &+ StateEncoder.mix(committedIn))
            &+ words(at: layout.spent)
        return StateEncoder.mix(least &+ StateEncoder.mix(rest))
    }

    /// The leader of each term, with the nodes renamed.
    private func renamed(_ leaders: UInt32, _ renaming: Int) -> UInt64 {
        var result: UInt64 = 0
        for shift in stride(from: 0, to: 32, by: 4) {
            let leader = Int(leaders >> UInt32(shift) & 15)
            guard leader != 0 else { continue }
            result |= UInt64(table.names.name(of: leader, renaming)) << UInt64(shift)
        }
        return result
    }

    private func words(at place: Int) -> UInt64 {
        UInt64(state[place]) | UInt64(state[place + 1]) << 32
    }

    private func spent(_ expense: Expense) -> Int {
        Int(words(at: layout.spent) >> (4 * UInt64(expense.rawValue)) & 15)
    }

    private mutating func spend(_ expense: Expense) {
        let sum = words(at: layout.spent) + 1 << (4 * UInt64(expense.rawValue))
        set(layout.spent, words: sum)
    }

    // MARK: Invariants

    private var committed: UInt64 {
        get { words(at: layout.committed) }
        set { set(layout.committed, words: newValue) }
    }

    private var committedIn: UInt64 {
        get { words(at: layout.committedIn) }
        set { set(layout.committedIn, words: newValue) }
    }

    /// The first `count` entries of a log.
    private static func mask(_ count: UInt8) -> UInt64 { (1 << (4 * UInt64(count))) - 1 }

    private static func length(_ log: UInt64) -> Int { (67 - log.leadingZeroBitCount) / 4 }

    private mutating func fail(_ invariant: String, _ what: String) {
        if broken == nil { broken = (invariant, what) }
    }

    private mutating func judge(
        _ node: Int, from old: UInt32, to new: UInt32, _ event: Event, isCrash: Bool
    ) {
        let (before, after) = (table.facts[Int(old)], table.facts[Int(new)])
        let id = node + 1
        if !isCrash, after.term < before.term || after.commit < before.commit {
            fail("I6", "the term or commit index of \(id) fell")
        }
        if after.isLeader, !before.isLeader || after.term != before.term {
            let shift = 4 * UInt32(after.term)
            let leader = state[layout.leaders] >> shift & 15
            if leader != 0 {
                fail("I1", "\(leader) and \(id) were both elected in term \(after.term)")
            }
            set(layout.leaders, state[layout.leaders] | UInt32(id) << shift)
            var due = 0
            while due < Search.length(committed),
                committedIn >> (4 * UInt64(due)) & 15 < UInt64(after.term)
            { due += 1 }
            if (after.log ^ committed) & Search.mask(UInt8(due)) != 0 {
                fail("I4", "\(id) leads term \(after.term) without all that was committed before")
            }
        } else if after.isLeader, before.log & ~after.log != 0 {
            fail("I2", "leader \(id) changed its own log")
        }
        if after.log != before.log { compareLogs(node, after.log) }
        if after.commit > before.commit { judgeCommit(node, old, after) }
        if event == .read { noteRead(node, after) }
        judgeReads(node, after)
    }

    private mutating func compareLogs(_ node: Int, _ log: UInt64) {
        for other in 0..<layout.nodes where other != node {
            let theirs = table.facts[Int(state[other])].log
            var last = min(Search.length(log), Search.length(theirs))
            while last > 0, (log ^ theirs) >> (4 * UInt64(last - 1)) & 15 != 0 { last -= 1 }
            if (log ^ theirs) & Search.mask(UInt8(last)) != 0 {
                fail("I3", "\(node + 1) and \(other + 1) agree on entry \(last), not before it")
            }
        }
    }

    private mutating func judgeCommit(_ node: Int, _ old: UInt32, _ after: NodeTable.Facts) {
        let mine = after.log & Search.mask(after.commit)
        let known = Search.length(committed)
        if (mine ^ committed) & Search.mask(min(after.commit, UInt8(known))) != 0 {
            fail("I5", "\(node + 1) commits other entries than were committed before")
        }
        guard Int(after.commit) > known else { return }
        committed = mine
        for index in known..<Int(after.commit) {
            committedIn |= UInt64(after.term) << (4 * UInt64(index))
        }
        // The members at the time of the decision: committing may begin the next configuration.
        let membership = table.nodes[Int(old)].raft.membership
        var durable = MemberSet()
        for (position, member) in membership.members.enumerated() {
            let disk = table.facts[Int(state[Int(member.node.rawValue) - 1])].disk
            if disk & Search.mask(after.commit) == mine { durable.insert(position) }
        }
        if !membership.isQuorum(durable) {
            fail("I6", "\(node + 1) commits entry \(after.commit), which no majority has on disk")
        }
    }

    /// Only a read that begins when others have committed more can get a wrong answer.
    private mutating func noteRead(_ node: Int, _ after: NodeTable.Facts) {
        let due = Search.length(committed)
        guard Int(after.commit) < due else { return }
        set(
            layout.staleRead,
            UInt32(node + 1) | UInt32(after.term) << 4 | UInt32(due) << 8
                | UInt32(after.requestedReads) << 12)
    }

    private mutating func judgeReads(_ node: Int, _ after: NodeTable.Facts) {
        let read = state[layout.staleRead]
        if read & 15 == UInt32(node + 1), after.isLeader, UInt32(after.term) == read >> 4 & 15,
            UInt32(after.confirmedReads) >= read >> 12, UInt32(after.commit) < read >> 8 & 15
        {
            fail("I8", "\(node + 1) answers a read without what was committed before it began")
        }
        for other in 0..<layout.nodes {
            let facts = table.facts[Int(state[other])]
            if facts.holdsLease, Int(facts.commit) < Search.length(committed) {
                fail("I8", "\(other + 1) answers by its lease without the last that is committed")
            }
        }
    }
}

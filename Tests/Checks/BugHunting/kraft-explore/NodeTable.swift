import RaftCore

/// All states of single nodes that a search has found, and how each reacts to events.
///
/// A node's next state depends only on its own state and the event. The production code therefore
/// runs once for each such pair, and a state of the whole cluster is a few numbers.
struct NodeTable {
    /// What the invariants need to know about a node's state.
    struct Facts {
        var term: UInt8
        var commit: UInt8
        var isLeader: Bool
        var holdsLease: Bool
        /// The term of each entry from index 1 on, four bits each: in memory, and on the disk.
        var log: UInt64
        var disk: UInt64
        var requestedReads: UInt8
        var confirmedReads: UInt8
    }

    struct Step {
        var next: UInt32
        /// The letters to send, as a range of `sent`.
        var letters: Range<Int>
    }

    let names: Renamings
    private let renamings: Int
    private(set) var nodes: [Node] = []
    private(set) var facts: [Facts] = []
    /// One hash per renaming.
    private var nodeHashes: [UInt64] = []
    private var nodeNumbers = WordMap()

    private(set) var letters: [Letter] = []
    private var letterHashes: [UInt64] = []
    private var letterNumbers = WordMap()

    private var steps: [Step] = []
    private var stepNumbers = WordMap(capacity: 1 << 16)
    private(set) var sent: [UInt32] = []

    private static let impossible = UInt32.max

    init(names: Renamings) {
        self.names = names
        renamings = names.count
    }

    func hash(ofNode number: UInt32, _ renaming: Int) -> UInt64 {
        nodeHashes[Int(number) * renamings + renaming]
    }

    func hash(ofLetter number: UInt32, _ renaming: Int) -> UInt64 {
        letterHashes[Int(number) * renamings + renaming]
    }

    mutating func number(of node: Node) -> UInt32 {
        let hashes = names.hashes(now: node.now) { node.encode(into: &$0) }
        if let known = nodeNumbers[hashes[0]] { return known }
        let number = UInt32(nodes.count)
        _ = nodeNumbers.insert(hashes[0], number)
        nodes.append(node)
        facts.append(Facts(node))
        nodeHashes += hashes
        return number
    }

    mutating func number(of letter: Letter) -> UInt32 {
        let hashes = names.hashes(now: .zero) { letter.encode(into: &$0) }
        if let known = letterNumbers[hashes[0]] { return known }
        let number = UInt32(letters.count)
        _ = letterNumbers.insert(hashes[0], number)
        letters.append(letter)
        letterHashes += hashes
        return number
    }

    /// The result of an event; nil if the event can't occur in this state.
    mutating func step(
        _ node: UInt32, _ event: Event, isCutShort: Bool = false
    ) -> Step? {
        let flag: UInt64 = isCutShort ? 1 << 31 : 0
        let key = UInt64(node) << 32 | flag | UInt64(NodeTable.code(event))
        if let known = stepNumbers[key] {
            return known == NodeTable.impossible ? nil : steps[Int(known)]
        }
        var after = nodes[Int(node)]
        var letter: Letter?
        if case .arrival(let number) = event { letter = letters[number] }
        guard let left = after.take(event, letter, isCutShort: isCutShort) else {
            _ = stepNumbers.insert(key, NodeTable.impossible)
            return nil
        }
        let start = sent.count
        for letter in left {
            let number = number(of: letter)
            sent.append(number)
        }
        let step = Step(next: number(of: after), letters: start..<sent.count)
        _ = stepNumbers.insert(key, UInt32(steps.count))
        steps.append(step)
        return step
    }

    /// Arriving letters have higher codes than everything else.
    static func code(_ event: Event) -> UInt32 {
        switch event {
        case .timer: 1
        case .written: 2
        case .crash: 3
        case .suspicion: 4
        case .proposal: 5
        case .read: 6
        case .forcedElection: 7
        case .change: 8
        case .timeStep: 10
        case .transfer(let node): 16 + node.rawValue
        case .reconnection(let node): 32 + node.rawValue
        case .beat(let node): 48 + node.rawValue
        case .arrival(let number): 64 + UInt32(number)
        }
    }

    static func event(_ code: UInt32) -> Event {
        switch code {
        case 1: .timer
        case 2: .written
        case 3: .crash
        case 4: .suspicion
        case 5: .proposal
        case 6: .read
        case 7: .forcedElection
        case 8: .change
        case 10: .timeStep
        case 16..<32: .transfer(to: NodeID(code - 16))
        case 32..<48: .reconnection(to: NodeID(code - 32))
        case 48..<64: .beat(to: NodeID(code - 48))
        default: .arrival(Int(code) - 64)
        }
    }
}

extension NodeTable.Facts {
    init(_ node: Node) {
        let raft = node.raft
        term = UInt8(raft.term.rawValue)
        commit = UInt8(raft.commitIndex.rawValue)
        isLeader = raft.isLeader
        holdsLease = node.holdsLease
        log = Self.terms(raft.log)
        disk = Self.terms(node.disk.log)
        requestedReads = UInt8(raft.requestedRead)
        confirmedReads = UInt8(raft.confirmedReads)
    }

    private static func terms(_ log: LogTerms) -> UInt64 {
        var terms: UInt64 = 0
        for index in stride(from: log.lastIndex.rawValue, to: 0, by: -1) {
            terms = terms << 4 | (log.term(at: LogIndex(index))?.rawValue ?? 0)
        }
        return terms
    }
}

/// All ways to rename the nodes. States that differ only in the names count as one.
struct Renamings {
    private let all: [[UInt32]]
    var count: Int { all.count }

    /// - `count`: how many nodes, from 1 on, are interchangeable; the others keep their names.
    init(of count: Int) {
        var all: [[UInt32]] = []
        func extend(_ names: [UInt32]) {
            guard names.count <= count else { return all.append(names) }
            for name in 1...UInt32(count) where !names.contains(name) { extend(names + [name]) }
        }
        // Node 0 means "no node" and keeps its name. The first renaming changes nothing.
        extend([0])
        self.all = all
    }

    func name(of node: Int, _ renaming: Int) -> UInt32 {
        all[renaming].indices.contains(node) ? all[renaming][node] : UInt32(node)
    }

    func hashes(now: Instant, _ encode: (inout StateEncoder) -> Void) -> [UInt64] {
        all.map { names in
            var encoder = StateEncoder(names: names, now: now)
            encode(&encoder)
            return encoder.hash
        }
    }
}

import RaftCore

/// Which letters can still make a difference to a node.
///
/// A letter may arrive at any time, so it stays in its channel forever. States that differ only in
/// irrelevant letters would be visited again and again. This type determines in advance which
/// letters matter: it delivers every letter that anybody could send to every state that its
/// receiver could be in, whatever the others do. That is more than can really happen, so no
/// relevant letter is left out. It runs the production code, so it is also right for a broken core.
struct Relevance {
    /// The letters that matter for each node state, one bit each.
    private var relevant: [[UInt64]] = []

    func contains(_ letter: UInt32, for node: UInt32) -> Bool {
        relevant[Int(node)][Int(letter >> 6)] >> UInt64(letter & 63) & 1 != 0
    }

    private struct Edge {
        var from: UInt32
        var letter: UInt32?
        var to: UInt32
        var sent: Range<Int>
    }

    /// - `start`: the state of each node.
    init(_ table: inout NodeTable, start: [UInt32], _ bounds: Bounds) {
        let edges = Relevance.close(&table, start: start, bounds)
        let words = table.letters.count / 64 + 1
        relevant = Array(repeating: Array(repeating: 0, count: words), count: table.nodes.count)
        // A letter that only causes other letters matters if one of these matters to anybody.
        var matters = Array(repeating: false, count: table.letters.count)
        var isGrowing = true
        while isGrowing {
            isGrowing = false
            for edge in edges {
                guard let letter = edge.letter, !contains(letter, for: edge.from),
                    edge.to != edge.from
                        || edge.sent.contains(where: { matters[Int(table.sent[$0])] })
                else { continue }
                relevant[Int(edge.from)][Int(letter >> 6)] |= 1 << UInt64(letter & 63)
                matters[Int(letter)] = true
                isGrowing = true
            }
        }
        // Whatever matters in a later state also matters now.
        isGrowing = true
        while isGrowing {
            isGrowing = false
            for edge in edges.reversed() where edge.to != edge.from {
                for word in 0..<words {
                    let more = relevant[Int(edge.to)][word] & ~relevant[Int(edge.from)][word]
                    guard more != 0 else { continue }
                    relevant[Int(edge.from)][word] |= more
                    isGrowing = true
                }
            }
        }
    }

    /// Everything that each node could do if any letter could arrive at any time.
    private static func close(
        _ table: inout NodeTable, start: [UInt32], _ bounds: Bounds
    ) -> [Edge] {
        var edges: [Edge] = []
        var isKnown = Set(start)
        var states: [[UInt32]] = start.map { [$0] }
        var letters: [[UInt32]] = start.map { _ in [] }
        var isSent: Set<UInt32> = []
        // How many letters have been delivered to each state, by its index in `states`.
        var given: [[Int]] = start.map { _ in [0] }
        let own = Relevance.events(bounds)

        func follow(_ node: Int, _ state: UInt32, _ event: Event, _ letter: UInt32?) {
            for isCutShort in [false, true] where !isCutShort || bounds.cutsShort {
                guard let step = table.step(state, event, isCutShort: isCutShort),
                    bounds.contains(table.facts[Int(step.next)])
                else { continue }
                edges.append(
                    Edge(from: state, letter: letter, to: step.next, sent: step.letters))
                if isKnown.insert(step.next).inserted {
                    states[node].append(step.next)
                    given[node].append(0)
                }
                for letter in table.sent[step.letters] where isSent.insert(letter).inserted {
                    letters[Int(table.letters[Int(letter)].to.node.rawValue) - 1].append(letter)
                }
            }
        }

        var isGrowing = true
        while isGrowing {
            isGrowing = false
            for node in start.indices {
                var place = 0
                while place < states[node].count {
                    let state = states[node][place]
                    if given[node][place] == 0 {
                        for event in own { follow(node, state, event, nil) }
                        given[node][place] = 1
                        isGrowing = true
                    }
                    while given[node][place] <= letters[node].count {
                        let letter = letters[node][given[node][place] - 1]
                        follow(node, state, .arrival(Int(letter)), letter)
                        given[node][place] += 1
                        isGrowing = true
                    }
                    place += 1
                }
            }
        }
        return edges
    }

    private static func events(_ bounds: Bounds) -> [Event] {
        let nodes = (1...UInt32(bounds.replicas)).map { NodeID($0) }
        var all: [Event] = [.timer, .written]
        if bounds.budget.crashes > 0 { all.append(.crash) }
        if bounds.budget.proposals > 0 { all.append(.proposal) }
        if bounds.budget.reads > 0 { all.append(.read) }
        if bounds.budget.changes > 0 { all.append(.change) }
        if bounds.budget.transfers > 0 { all += nodes.map { .transfer(to: $0) } }
        return all
    }
}

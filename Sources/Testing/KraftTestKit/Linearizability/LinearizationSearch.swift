/// Searches for an order of one object's operations that respects real time and the model.
/// `LinearizabilityChecker` runs one search for each object. An operation is *heard* if its client
/// got an answer, and *unheard* if its outcome is unknown. An operation is *placed* once it is part
/// of the order that is being built.
///
/// This is Wing and Gong's search ("Testing and verifying concurrent objects", 1993), which also
/// remembers what has failed, as Lowe's does ("Testing for linearizability", 2017). It goes depth
/// first, and always extends the order by an operation that no other unplaced one precedes in real
/// time.
///
/// **Unheard operations** have no end, so a plain search may place them anywhere. This one looks
/// for an order with as few of them as possible. In such an order, each of them changes the outcome
/// of the operation right after it. So an unheard operation is tried only if
/// - no answered operation leads on, or all that do have failed, and
/// - the next operation comes out differently after it, and some answer can still be reached.
///
/// Equal unheard operations form a *class*, and are interchangeable: the one that was invoked first
/// is placed first.
///
/// **Failures** are remembered with their reason: the unheard operations that would have opened
/// another way if they hadn't been used before (see `Shortage`). The same heard operations in the
/// same state fail again, whatever else was used on the way there. So a wrong choice among many
/// unheard operations is corrected where it was made, and what follows isn't searched again for
/// each of them.
///
/// Most wrong choices are found soon, so the reasons name only recent choices (see `Recent`). When
/// the search goes back further, it forgets its failures and counts more choices as recent.
struct LinearizationSearch<Model: SequentialModel> {
    /// An operation with its answer.
    struct Heard {
        var operation: Model.Operation
        var answer: Model.Answer
        var invoked: UInt64
        var returned: UInt64
    }

    /// An operation whose outcome is unknown.
    struct Unheard {
        var operation: Model.Operation
        var invoked: UInt64
    }

    /// Equal unheard operations, by invocation.
    private struct Class {
        var operation: Model.Operation
        var invoked: [UInt64]
    }

    enum Outcome: Equatable {
        case linearizable
        /// No order gets past the end of this operation, given as a position in `heard`.
        case stuck(at: Int)
        /// The step limit was reached before the search was decided.
        case undecided
    }

    /// The recent end of the order. The reasons of failures name only the unheard operations in it.
    /// Remembered failures are valid for as long as the order before it doesn't change.
    private struct Recent {
        /// The first frame of the recent part.
        var start = 0
        /// The least number of frames in it, once there are that many.
        var length: Int
        /// How many frames, counted from the first, have inherited reasons that name too few
        /// choices.
        var incomplete = 0
        /// All unheard operations in the order: their frames and classes.
        var uses: [(frame: Int, number: Int)] = []

        /// The classes that were used in the recent part, each once.
        var classes: Set<Int> {
            Set(uses.reversed().prefix { $0.frame >= start }.map(\.number))
        }

        /// - `count`: the number of all frames.
        mutating func grow(to count: Int) {
            if count > start + 2 * length { start = count - length }
        }

        /// Returns whether the order before the recent part changes.
        mutating func shrink(to count: Int) -> Bool {
            while let last = uses.last, last.frame >= count { uses.removeLast() }
            guard count < start else { return false }
            length *= 4
            start = max(0, count - length)
            incomplete = count + 1
            return true
        }

        /// Whether the reasons of the last removed frame are complete.
        mutating func isComplete(at count: Int) -> Bool {
            guard count < incomplete else { return true }
            incomplete = count
            return false
        }
    }

    /// What extends the order: a position in `heard`, or a class of equal unheard operations.
    private enum Move {
        case heard(Int)
        case unheard(Int)

        /// The class, if this is an unheard operation.
        var unheard: Int? { if case .unheard(let number) = self { number } else { nil } }
    }

    private struct Candidate {
        var move: Move
        var state: Model.State
    }

    /// How the order reached its present length, and what is left to try at this point.
    private struct Frame {
        var move: Move?
        var stateBefore: Model.State
        var essenceBefore: Int
        var dueBefore: Int
        var lowestBefore: Int
        var reachedBefore: UInt64
        /// Where this frame's part of `candidates` begins. It extends to the end.
        var candidatesStart: Int
        var hasTriedUnheard = false
        /// Why there was no way on from here, as far as it was tried.
        var shortage = Shortage()
        /// Whether unheard operations could have led on from here.
        var isOpen = false
    }

    /// The unheard operations, used or not, that were invoked before the operation at `due` ended.
    private struct Supply {
        var due: Int
        /// How many there are of each class.
        var counts: [Int]
        var summary: Model.Summary
    }

    /// A point that the order may reach: the heard operations in it, and the state that they lead
    /// to.
    private struct Point: Hashable {
        var placed: PlacedSet
        var essence: Int
    }

    let model: Model
    /// By invocation.
    let heard: [Heard]
    /// For each heard operation, its rank in the order if its answer reveals that, such as a
    /// version.
    private let positions: [UInt64?]
    /// The heard operations in the order in which they ended.
    private let byReturn: [Int]
    /// For each heard operation, whether it changes nothing.
    private let isRead: [Bool]
    /// The heard operations that have a position, in order. At the same position, those that change
    /// something come first.
    private let byPosition: [Int]
    private let classes: [Class]

    /// The unplaced heard operations, as a linked list by invocation. Both ends are `heard.count`.
    private var next: [Int]
    private var previous: [Int]
    private var isPlaced: [Bool]
    private var placedCount = 0
    /// How many unheard operations of each class are placed.
    private var used: [Int]
    /// The index in `byReturn` of the first unplaced operation. Nothing that was invoked after it
    /// ended may precede it.
    private var due = 0
    /// The index in `byPosition` of the first unplaced operation. None with a higher position may
    /// precede it.
    private var lowest = 0
    /// The highest position in the order so far.
    private var reached: UInt64 = 0

    private var state: Model.State
    /// The number of the state's essence, which stands for all states that no answer can tell
    /// apart.
    private var essence = 0
    private var essences: [Model.State: Int] = [:]
    private var placed = PlacedSet()
    private var failures: [Point: [Shortage]] = [:]
    private var frames: [Frame] = []
    private var recent: Recent
    private var candidates: [Candidate] = []
    private var supply: Supply?
    /// Filled by `collectReady`.
    private var ready: [Int] = []
    /// The state that each of `ready` leads to without an unheard operation before it. Filled by
    /// `collectDirect`.
    private var direct: [Model.State?] = []

    /// If set: how many heard operations precede, in real time, all that come later.
    var cut: Int?
    /// The states that the object may have at the cut.
    private(set) var statesAtCut: [Model.State] = []

    private(set) var steps = 0
    /// The highest value that `due` has reached. A failed search blames that operation.
    private var furthest = 0

    /// - `heard` and `unheard`: by invocation.
    /// - `start`: the initial state, if it isn't the model's.
    /// - `recentLength`: how many choices count as recent at first.
    init(
        model: Model, heard: [Heard], unheard: [Unheard], from start: Model.State? = nil,
        recentLength: Int = 256
    ) {
        recent = Recent(length: recentLength)
        self.heard = heard
        byReturn = heard.indices.sorted { (heard[$0].returned, $0) < (heard[$1].returned, $1) }
        // The last element is the anchor of the list.
        next = Array(0...heard.count).map { $0 + 1 }
        next[heard.count] = 0
        previous = Array(0...heard.count).map { $0 - 1 }
        previous[0] = heard.count
        isPlaced = Array(repeating: false, count: heard.count)
        let unheard = unheard.filter { !model.isRead($0.operation, nil) }
        let prepared = model.prepared(
            unheard: unheard.map(\.operation), heard: heard.map { ($0.operation, $0.answer) })
        self.model = prepared.model
        let positions = heard.map { prepared.model.position($0.operation, $0.answer) }
        self.positions = positions
        let isRead = heard.map { prepared.model.isRead($0.operation, $0.answer) }
        self.isRead = isRead
        byPosition = heard.indices.filter { positions[$0] != nil }
            .sorted {
                (positions[$0] ?? 0, isRead[$0] ? 1 : 0, $0)
                    < (positions[$1] ?? 0, isRead[$1] ? 1 : 0, $1)
            }
        classes = LinearizationSearch.classes(unheard, as: prepared.unheard)
        used = Array(repeating: 0, count: classes.count)
        state = start ?? model.initialState
        essence = number(of: state)
    }

    /// - `simplified`: the model's simplified form of each operation.
    private static func classes(
        _ unheard: [Unheard], as simplified: [Model.Operation]
    ) -> [Class] {
        precondition(simplified.count == unheard.count, "as many operations as before")
        var classes: [Class] = []
        var numbers: [Model.Operation: Int] = [:]
        func add(where isWanted: (Int) -> Bool) {
            for index in unheard.indices where isWanted(index) {
                if let number = numbers[simplified[index]] {
                    classes[number].invoked.append(unheard[index].invoked)
                } else {
                    numbers[simplified[index]] = classes.count
                    classes.append(
                        Class(operation: simplified[index], invoked: [unheard[index].invoked]))
                }
            }
        }
        // Classes are tried from the last to the first. Simplified ones are tried first, because no
        // answer tells whether they were the right choice. Then come the newest others, since few
        // take effect late.
        add { simplified[$0] == unheard[$0].operation }
        add { simplified[$0] != unheard[$0].operation }
        for number in classes.indices { classes[number].invoked.sort() }
        return classes
    }

    // MARK: Searching

    /// Searches until an order is found, or all orders have failed.
    ///
    /// - `stepLimit`: how often the search may ask the model. This limits time and memory.
    mutating func run(stepLimit: Int) -> Outcome {
        frames = [
            Frame(
                stateBefore: state, essenceBefore: essence, dueBefore: 0, lowestBefore: 0,
                reachedBefore: 0,
                candidatesStart: 0)
        ]
        collectHeard()
        while !frames.isEmpty {
            if placedCount == heard.count { return .linearizable }
            guard let candidate = nextCandidate() else {
                retreat()
                continue
            }
            guard steps < stepLimit else { return .undecided }
            advance(candidate)
        }
        return .stuck(at: byReturn[furthest])
    }

    private mutating func nextCandidate() -> Candidate? {
        let index = frames.count - 1
        if candidates.count == frames[index].candidatesStart, !frames[index].hasTriedUnheard {
            frames[index].hasTriedUnheard = true
            collectUnheard()
        }
        return candidates.count > frames[index].candidatesStart ? candidates.removeLast() : nil
    }

    /// Extends the order by a candidate, unless the resulting point is known to fail.
    private mutating func advance(_ candidate: Candidate) {
        let newEssence = number(of: candidate.state)
        var newPlaced = placed
        switch candidate.move {
        case .heard(let index): newPlaced.toggle(index)
        case .unheard(let number): used[number] += 1
        }
        if let failure = failures[Point(placed: newPlaced, essence: newEssence)]?
            .first(where: { $0.holds(used) })
        {
            if case .unheard(let number) = candidate.move { used[number] -= 1 }
            frames[frames.count - 1].shortage.add(failure, before: candidate.move.unheard)
            return
        }
        frames.append(
            Frame(
                move: candidate.move, stateBefore: state, essenceBefore: essence, dueBefore: due,
                lowestBefore: lowest,
                reachedBefore: reached, candidatesStart: candidates.count))
        recent.grow(to: frames.count)
        if case .unheard(let number) = candidate.move {
            recent.uses.append((frames.count - 1, number))
        }
        state = candidate.state
        essence = newEssence
        placed = newPlaced
        if case .heard(let index) = candidate.move { put(index) }
        collectHeard()
    }

    private mutating func put(_ index: Int) {
        isPlaced[index] = true
        reached = max(reached, positions[index] ?? 0)
        placedCount += 1
        next[previous[index]] = next[index]
        previous[next[index]] = previous[index]
        while due < byReturn.count, isPlaced[byReturn[due]] { due += 1 }
        while lowest < byPosition.count, isPlaced[byPosition[lowest]] { lowest += 1 }
        furthest = max(furthest, min(due, byReturn.count - 1))
        if placedCount == cut, !statesAtCut.contains(state) {
            statesAtCut.append(state)
        }
    }

    /// Backtracks by one move, and remembers why the point that it leaves has failed.
    private mutating func retreat() {
        var frame = frames.removeLast()
        guard let move = frame.move else { return }
        if frame.isOpen { addUsedUp(to: &frame.shortage) }
        if recent.shrink(to: frames.count) { failures.removeAll() }
        if recent.isComplete(at: frames.count) {
            failures[Point(placed: placed, essence: essence), default: []].append(frame.shortage)
        }
        frames[frames.count - 1].shortage.add(frame.shortage, before: move.unheard)
        state = frame.stateBefore
        essence = frame.essenceBefore
        due = frame.dueBefore
        lowest = frame.lowestBefore
        reached = frame.reachedBefore
        switch move {
        case .unheard(let number): used[number] -= 1
        case .heard(let index):
            isPlaced[index] = false
            placedCount -= 1
            next[previous[index]] = index
            previous[next[index]] = index
            placed.toggle(index)
        }
    }

    /// Adds the classes that would have led on from here if they hadn't been used up. If the result
    /// of one more operation has already failed, adds the reasons of that failure instead.
    private mutating func addUsedUp(to shortage: inout Shortage) {
        collectReady()
        collectDirect()
        let supply = supplyNow()
        for number in recent.classes.sorted() where used[number] >= supply.counts[number] {
            guard let (result, _) = unheardResult(number, supply.summary) else { continue }
            let point = Point(placed: placed, essence: self.number(of: result))
            if let failure = failures[point]?.first(where: { $0.holds(used, andOneMoreOf: number) })
            {
                shortage.add(failure, before: number)
            } else {
                shortage.add(number, uses: supply.counts[number])
            }
        }
    }

    // MARK: Candidates

    /// The position that must come next, if any is left.
    private var lowestPosition: UInt64? {
        lowest < byPosition.count ? positions[byPosition[lowest]] : nil
    }

    /// Collects the heard operations that can come next: no unplaced one precedes them in real time
    /// or by position.
    private mutating func collectReady() {
        ready.removeAll(keepingCapacity: true)
        guard due < byReturn.count else { return }
        let limit = heard[byReturn[due]].returned
        let position = lowestPosition ?? .max
        // There is no way on if the operation that ends next must, by its position, follow one that
        // was invoked after that end.
        if let own = positions[byReturn[due]], own > position,
            heard[byPosition[lowest]].invoked > limit
        {
            return
        }
        var index = next[heard.count]
        while index < heard.count, heard[index].invoked <= limit {
            if positions[index] ?? 0 <= position { ready.append(index) }
            index = next[index]
        }
    }

    /// Adds the heard operations that the model allows next to `candidates`.
    private mutating func collectHeard() {
        collectReady()
        let start = candidates.count
        for index in ready {
            let (operation, answer) = (heard[index].operation, heard[index].answer)
            steps += 1
            guard let result = model.step(state, operation, answer) else { continue }
            candidates.append(Candidate(move: .heard(index), state: result))
            if isRead[index],
                result == state || positions[index] == reached
            {
                // If this read fits later, it also fits here, so nothing else needs to be tried.
                candidates.removeSubrange(start..<(candidates.count - 1))
                frames[frames.count - 1].hasTriedUnheard = true
                return
            }
        }
    }

    /// Adds the unheard operations that could help next to `candidates`.
    private mutating func collectUnheard() {
        collectReady()
        guard !ready.isEmpty, model.isRoom(after: state, before: lowestPosition ?? .max)
        else { return }
        collectDirect()
        let supply = supplyNow()
        // Candidates are tried from the last to the first. Those that lead to an answer at once go
        // first.
        var enough: [Candidate] = []
        frames[frames.count - 1].isOpen = true
        for number in classes.indices where used[number] < supply.counts[number] {
            guard let (result, use) = unheardResult(number, supply.summary) else { continue }
            let candidate = Candidate(move: .unheard(number), state: result)
            switch use {
            case .enough: enough.append(candidate)
            case .beginning: candidates.append(candidate)
            }
        }
        candidates += enough
    }

    private mutating func collectDirect() {
        steps += ready.count
        direct = ready.map { model.step(state, heard[$0].operation, heard[$0].answer) }
    }

    private mutating func supplyNow() -> Supply {
        if let supply, supply.due == due { return supply }
        let limit = heard[byReturn[due]].returned
        let counts = classes.map { $0.invoked.count { $0 <= limit } }
        let new = Supply(
            due: due, counts: counts,
            summary: model.summary(
                unheard: classes.indices.filter { counts[$0] > 0 }
                    .map { (classes[$0].operation, counts[$0]) }))
        supply = new
        return new
    }

    /// How an unheard operation can help.
    private enum Use {
        /// A heard operation comes out differently right after it.
        case enough
        /// A heard operation may come out differently after it and further unheard ones.
        case beginning
    }

    /// What an unheard operation of a class leads to and how it helps; nil if it doesn't.
    private mutating func unheardResult(
        _ number: Int, _ summary: Model.Summary
    ) -> (Model.State, Use)? {
        let unheard = classes[number].operation
        steps += 1
        guard let result = model.step(state, unheard, nil), result != state else { return nil }
        var isBeginning = false
        // If a position is mentioned, a read may have to leave it to the unheard operation.
        let isNamed = model.isPositionNamed(after: state, before: lowestPosition ?? .max)
        for (index, direct) in zip(ready, direct) {
            // A read that fits here doesn't need to wait for an unheard operation.
            if isRead[index], !isNamed, let direct {
                steps += 1
                if model.step(direct, unheard, nil) != nil { continue }
            }
            let (operation, answer) = (heard[index].operation, heard[index].answer)
            steps += 1
            if let following = model.step(result, operation, answer), following != direct {
                return (result, .enough)
            }
            isBeginning =
                isBeginning
                || model.canBuild(on: result, towards: operation, answer, unheard: summary)
        }
        return isBeginning ? (result, .beginning) : nil
    }

    private mutating func number(of state: Model.State) -> Int {
        let essence = model.essence(of: state)
        if let number = essences[essence] { return number }
        essences[essence] = essences.count
        return essences.count - 1
    }
}

/// The set of placed heard operations, hashed by combining 128 random bits for each (Zobrist
/// hashing). Two different sets have the same hash with a probability of 1 in 2^128.
private struct PlacedSet: Hashable {
    private var high: UInt64 = 0
    private var low: UInt64 = 0

    mutating func toggle(_ index: Int) {
        var random = SeededRandom(seed: UInt64(index))
        high ^= random.next()
        low ^= random.next()
    }
}

/// The reason for a dead end in `LinearizationSearch`, kept so that it isn't searched again.
///
/// An *unheard* operation has an unknown outcome, and the search may put it into the order once.
/// Equal unheard operations form a numbered *class*. A shortage lists the classes that would have
/// opened another way if fewer of their operations had been used before.
///
/// While at least that many of each class are used, the same answered operations in the same state
/// fail again, since none of the ways that were tried depends on anything else.
struct Shortage {
    /// Each class's number, and how many of its operations were used. Sorted by class, each class
    /// once.
    private var uses: [(number: Int, count: Int)] = []

    /// Whether enough operations of each class are used for the same failure.
    func holds(_ used: [Int], andOneMoreOf number: Int? = nil) -> Bool {
        uses.allSatisfy { used[$0.number] + ($0.number == number ? 1 : 0) >= $0.count }
    }

    /// Records that one more operation of a class would help while `uses` of them are used.
    mutating func add(_ number: Int, uses count: Int) {
        guard count > 0 else { return }
        var index = uses.endIndex
        while index > 0, uses[index - 1].number >= number { index -= 1 }
        if index < uses.count, uses[index].number == number {
            uses[index].count = max(uses[index].count, count)
        } else {
            uses.insert((number, count), at: index)
        }
    }

    /// Adds the reasons why the order fails after a move.
    ///
    /// - `number`: the class of the unheard operation that the move used, if any.
    mutating func add(_ later: Shortage, before number: Int?) {
        for use in later.uses {
            add(use.number, uses: use.number == number ? use.count - 1 : use.count)
        }
    }
}

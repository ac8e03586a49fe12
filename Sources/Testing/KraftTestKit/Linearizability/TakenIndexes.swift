import KraftRouting

/// For one key of a history: the indexes of its group's log that belong to entries about other
/// keys.
///
/// A key's version is the log index of its last write, and an index belongs to one entry. So no
/// write of this key can have a taken index. `KeyValueModel` uses that to decide which versions a
/// write of unknown outcome can have, and how many such writes fit between two versions.
struct TakenIndexes: Sendable {
    /// The indexes that answers about any key of the group mention, in order. Shared by the keys.
    private var named: [UInt64] = []
    /// For each of `named`: the last index of the consecutive run that it is in.
    private var runEnds: [UInt64] = []
    /// Those of `named` that only answers about this key mention, in order.
    private var own: [UInt64] = []

    init() {}

    /// - `named`: sorted, each index once.
    init(named: [UInt64]) {
        self.named = named
        runEnds = named
        for index in named.indices.dropLast().reversed() where named[index + 1] == named[index] + 1
        {
            runEnds[index] = runEnds[index + 1]
        }
    }

    /// The taken indexes for one key. `own` are those that only answers about it mention, in order.
    func without(_ own: [UInt64]) -> TakenIndexes {
        var rest = self
        rest.own = own
        return rest
    }

    func contains(_ index: UInt64) -> Bool {
        let position = named.lowerBound(of: index)
        guard position < named.count, named[position] == index else { return false }
        let ownPosition = own.lowerBound(of: index)
        return ownPosition == own.count || own[ownPosition] != index
    }

    /// The first free index after this one.
    func free(after index: UInt64) -> UInt64 {
        guard index < .max else { return .max }
        var free = index + 1
        let position = named.lowerBound(of: free)
        if position < named.count, named[position] == free {
            free = max(free, runEnds[position] &+ 1)
        }
        let ownPosition = own.lowerBound(of: index + 1)
        return ownPosition < own.count ? min(free, own[ownPosition]) : free
    }

    /// How many indexes are free after `index` and before `end`.
    func freeCount(after index: UInt64, before end: UInt64) -> UInt64 {
        guard end > index + 1 else { return 0 }
        let taken = named.lowerBound(of: end) - named.lowerBound(of: index + 1)
        let own = own.lowerBound(of: end) - own.lowerBound(of: index + 1)
        return end - index - 1 - UInt64(taken - own)
    }
}

extension [UInt64] {
    /// In a sorted array: the position of the first element that isn't less than this one.
    func lowerBound(of wanted: UInt64) -> Int {
        countOfLeading(count) { self[$0] < wanted }
    }
}

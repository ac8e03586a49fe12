import RaftCore

/// All sets of letters in flight to a node that a search has found.
struct ChannelTable {
    /// Whether letters arrive in order, each once. Otherwise a letter may arrive at any time, any
    /// number of times, or never, so it never leaves its channel.
    let isOrdered: Bool
    private let renamings: Int
    private var contents: [[UInt32]] = [[]]
    /// One hash per renaming.
    private var hashes: [UInt64]
    private var numbers = WordMap()
    private var additions = WordMap()
    private var removals = WordMap()
    private var filtered = WordMap()

    static let empty: UInt32 = 0

    init(isOrdered: Bool, names: Renamings) {
        self.isOrdered = isOrdered
        renamings = names.count
        hashes = Array(repeating: 0, count: names.count)
        _ = numbers.insert(0, ChannelTable.empty)
    }

    func letters(in channel: UInt32) -> [UInt32] { contents[Int(channel)] }

    func hash(of channel: UInt32, _ renaming: Int) -> UInt64 {
        hashes[Int(channel) * renamings + renaming]
    }

    /// The channel with one more letter.
    mutating func adding(_ letter: UInt32, to channel: UInt32, _ table: NodeTable) -> UInt32 {
        let key = UInt64(channel) << 32 | UInt64(letter)
        if let known = additions[key] { return known }
        var letters = contents[Int(channel)]
        if isOrdered {
            letters.append(letter)
        } else if !letters.contains(letter) {
            letters.insert(letter, at: letters.firstIndex { $0 > letter } ?? letters.count)
        }
        let result = number(of: letters, table)
        _ = additions.insert(key, result)
        return result
    }

    /// The channel without its first letter.
    mutating func removingFirst(from channel: UInt32, _ table: NodeTable) -> UInt32 {
        if let known = removals[UInt64(channel)] { return known }
        let result = number(of: Array(contents[Int(channel)].dropFirst()), table)
        _ = removals.insert(UInt64(channel), result)
        return result
    }

    /// The channel without the letters that no longer matter to a node in this state.
    mutating func relevant(
        in channel: UInt32, for node: UInt32, _ relevance: Relevance, _ table: NodeTable
    ) -> UInt32 {
        let key = UInt64(channel) << 32 | UInt64(node)
        if let known = filtered[key] { return known }
        let kept = contents[Int(channel)].filter { relevance.contains($0, for: node) }
        let result = number(of: kept, table)
        _ = filtered.insert(key, result)
        return result
    }

    private mutating func number(of letters: [UInt32], _ table: NodeTable) -> UInt32 {
        let new = (0..<table.names.count).map { renaming in
            var sum: UInt64 = 0
            for (place, letter) in letters.enumerated() {
                let hash = table.hash(ofLetter: letter, renaming)
                sum &+= StateEncoder.mix(isOrdered ? hash &+ UInt64(place) : hash)
            }
            return sum
        }
        if let known = numbers[new[0]] { return known }
        let number = UInt32(contents.count)
        _ = numbers.insert(new[0], number)
        contents.append(letters)
        hashes += new
        return number
    }
}

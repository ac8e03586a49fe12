/// How full a node's memory is. Leaders use the levels of a group's nodes to refuse commands that
/// add data, and to evict keys: see `Engine+Memory`.
///
/// Nodes send their level in each beat (the periodic message between two nodes).
/// It is encoded in seven bits, so it is coarse.
package struct MemoryLevel: Hashable, Sendable {
    /// From this level on, health checks warn and replicas are moved to other nodes.
    package static let tightPercent = 80
    /// Above this level, keys are evicted. The rest is room for writes until eviction takes effect.
    package static let evictionPercent = 91
    /// The percentages that `code` can express. A lower one counts as 0.
    private static let range = 70...131
    private static let crowdedCode: UInt8 = 63

    /// The size of the node's data, as a percentage of its limit.
    package private(set) var percent = 0
    /// The process is at its memory limit although its data isn't, because of buffers, caches or
    /// fragmentation.
    package private(set) var isCrowded = false
    /// The node lets leaders evict keys.
    package private(set) var evicts = false

    package init() {}

    package init(percent: Int, isCrowded: Bool = false, evicts: Bool) {
        let range = MemoryLevel.range
        self.isCrowded = isCrowded && percent < 100
        self.percent =
            self.isCrowded || percent < range.lowerBound ? 0 : min(percent, range.upperBound)
        self.evicts = evicts
    }

    /// Whether commands that add data are refused.
    package var isFull: Bool { isCrowded || percent >= 100 }
    /// Whether keys should be evicted.
    package var isShort: Bool { isCrowded || percent > MemoryLevel.evictionPercent }

    /// How many thousandths of their keys the node's groups should evict in one round. This is half
    /// of the excess, because the next round may begin before the level reflects this round. A
    /// crowded node evicts slowly, because eviction may not help it.
    package var evictionPerMille: Int {
        isCrowded ? 2 : min(50, max(0, percent - MemoryLevel.evictionPercent) * 5)
    }

    /// The level in seven bits. The low six hold 0, a step of `range`, or `crowdedCode`. The
    /// seventh is `evicts`.
    package var code: UInt8 {
        let step = percent == 0 ? 0 : UInt8(percent - MemoryLevel.range.lowerBound + 1)
        return (isCrowded ? MemoryLevel.crowdedCode : step) | (evicts ? 64 : 0)
    }

    package init(code: UInt8) {
        let step = code & 63
        isCrowded = step == MemoryLevel.crowdedCode
        percent = step == 0 || isCrowded ? 0 : Int(step) + MemoryLevel.range.lowerBound - 1
        evicts = code & 64 != 0
    }
}

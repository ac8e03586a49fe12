/// How full a node's memory is. Its beats tell the others, from format 4 on.
package struct MemoryLevel: Hashable, Sendable {
    /// From here on, health warns and placement moves replicas away.
    package static let tightPercent = 80
    /// Above this, keys are evicted. The rest is room for what is written until that takes effect.
    package static let evictionPercent = 91
    /// What a beat can tell. Less counts as 0.
    private static let range = 70...131
    private static let crowdedCode: UInt8 = 63

    /// The node's data, by what it may have.
    package private(set) var percent = 0
    /// The process is at its limit, whatever its data: because of buffers, caches or fragments.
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
    package var isShort: Bool { isCrowded || percent > MemoryLevel.evictionPercent }

    /// How many thousandths of their keys its groups should evict in one round. That is half of the excess, because the
    /// next round may begin before the level shows this one. Evicting may not help a crowded node, so that is slow.
    var evictionPerMille: Int {
        isCrowded ? 2 : min(50, max(0, percent - MemoryLevel.evictionPercent) * 5)
    }

    /// Seven bits.
    var code: UInt8 {
        let step = percent == 0 ? 0 : UInt8(percent - MemoryLevel.range.lowerBound + 1)
        return (isCrowded ? MemoryLevel.crowdedCode : step) | (evicts ? 64 : 0)
    }

    init(code: UInt8) {
        let step = code & 63
        isCrowded = step == MemoryLevel.crowdedCode
        percent = step == 0 || isCrowded ? 0 : Int(step) + MemoryLevel.range.lowerBound - 1
        evicts = code & 64 != 0
    }
}

import KraftRouting

/// Some keys of a part, each with the amount of data that it stands for. Tells where to divide it.
public struct KeySample {
    /// About how many keys are enough.
    public static let limit = 4_096

    /// Ascending.
    private var points: [(position: [UInt8], byteCount: Int)] = []

    /// - `fill`: adds keys in any order. Those outside the part are ignored.
    public init(of part: KeyPart, _ fill: (_ add: (UnsafeRawBufferPointer, Int) -> Void) -> Void) {
        var points = self.points
        fill { key, byteCount in
            // A key may be longer than a border.
            let position = Array(part.placement.position(of: key).prefix(RoutingLimits.borderBytes))
            if part.contains(position: position) { points.append((position, byteCount)) }
        }
        self.points = points.sorted { $0.position.lexicographicallyPrecedes($1.position) }
    }

    /// The median by size. Nil if everything is at one position.
    public var middle: [UInt8]? {
        guard let first = points.first?.position else { return nil }
        let total = points.reduce(0) { $0 + $1.byteCount }
        var before = 0
        for (position, byteCount) in points {
            // Something must stay before the border.
            if position != first, before * 2 >= total { return position }
            before += byteCount
        }
        return points.last { $0.position != first }?.position
    }

    /// Positions with about this much data between them, ascending.
    public func borders(every byteCount: Int) -> [[UInt8]] {
        var borders: [[UInt8]] = []
        var count = 0
        for (index, point) in points.enumerated() {
            if count >= byteCount, index > 0, points[index - 1].position != point.position {
                borders.append(point.position)
                count = 0
            }
            count += point.byteCount
        }
        return borders
    }
}

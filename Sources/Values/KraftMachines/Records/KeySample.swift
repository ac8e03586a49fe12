import KraftRouting

/// A sample of a group's keys that shows where to split them. Each key in the sample stands for
/// some amount of data.
///
/// A `SplittableStateMachine` can use it to implement `middle(of:)` and `borders(in:every:)`. The
/// results are positions: the bytes by which keys are routed, either the key itself or its hash.
@_documentation(visibility: internal)
public struct KeySample {
    /// The number of keys that is enough for a sample. It is a guide, and isn't enforced.
    public static let limit = 4_096

    /// Ascending by position.
    private var points: [(position: [UInt8], byteCount: Int)] = []

    /// Collects a sample.
    ///
    /// - Parameter part: The set of keys to divide. Other keys are ignored.
    /// - Parameter fill: Calls `add` for each key, in any order, with the bytes that it stands for.
    public init(of part: KeyPart, _ fill: (_ add: (UnsafeRawBufferPointer, Int) -> Void) -> Void) {
        var points = self.points
        fill { key, byteCount in
            // A key may be longer than the limit for a border between groups.
            let position = Array(part.position(ofKey: key).prefix(RoutingLimits.borderBytes))
            if part.contains(position: position) { points.append((position, byteCount)) }
        }
        self.points = points.sorted { precedes($0.position, $1.position) }
    }

    /// The position that divides the data in half. Nil if everything is at one position.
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

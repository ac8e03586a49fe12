import CKraftVectors

/// Measures rough distances from one vector. Valid only within `Codes.withRuler`.
struct Ruler {
    private let measure: kraft_measure
    private let rows: UnsafeRawPointer?
    private let rowSize: Int
    private var origin: UnsafeRawPointer?
    private let kernel = VectorDistance.kernels.row_distances

    init(
        measure: kraft_measure, rows: UnsafeRawPointer?, rowSize: Int, origin: UnsafeRawPointer?
    ) {
        (self.measure, self.rows, self.rowSize, self.origin) = (measure, rows, rowSize, origin)
    }

    /// A ruler that measures from the stored vector in this slot.
    func moved(to slot: UInt32) -> Ruler {
        var ruler = self
        ruler.origin = rows?.advanced(by: Int(slot) * rowSize)
        return ruler
    }

    var head: kraft_row { origin?.load(as: kraft_row.self) ?? kraft_row() }

    func measure(
        _ slots: UnsafePointer<UInt32>?, count: Int, into distances: UnsafeMutablePointer<Float>?
    ) {
        kernel?(measure, origin, rows, rowSize, slots, count, distances)
    }

    func distance(to slot: UInt32) -> Float {
        var distance: Float = 0
        withUnsafePointer(to: slot) { measure($0, count: 1, into: &distance) }
        return distance
    }

    // MARK: Copies and hubs

    func isCopy(of slot: UInt32) -> Bool {
        UnsafeRawBufferPointer(start: origin, count: rowSize)
            .elementsEqual(UnsafeRawBufferPointer(start: moved(to: slot).origin, count: rowSize))
    }

    /// Turns a rough distance into one for which the triangle inequality holds: Manhattan's, or Euclid's.
    func gap(_ other: Graph.Neighbour) -> Float {
        switch measure {
        case .absolutes: other.distance
        case .squares: max(0, other.distance).squareRoot()
        case .dot:
            max(
                0,
                head.squared_length + moved(to: other.slot).head.squared_length + 2 * other.distance
            ).squareRoot()
        }
    }

    /// The nearest of these sorted neighbours by their gaps, which replace their distances.
    func byGap(_ sorted: [Graph.Neighbour], count: Int) -> [Graph.Neighbour] {
        let some: [Graph.Neighbour] = sorted.prefix(measure == .dot ? .max : count).map {
            Graph.Neighbour(distance: gap($0), slot: $0.slot)
        }
        return measure == .dot
            ? Array(some.sorted { $0.distance < $1.distance }.prefix(count)) : some
    }

    /// The least rough distance of a vector that is within a gap of `radius` of this neighbour.
    func least(near other: Graph.Neighbour, radius: Float) -> Float {
        guard measure != .dot else { return other.distance - radius * head.length }
        let rest: Float = max(0, gap(other) - radius)
        return measure == .squares ? rest * rest : rest
    }

    func isOutlier(beside slot: UInt32) -> Bool {
        measure == .dot && head.length > 8 * moved(to: slot).head.length
    }

    /// Whether a slot is near to this vector and to another one only because of its length: a long vector
    /// has large dot products, and one at the center is near to all. The way through such a slot doesn't
    /// replace a link, because it can't have links back to all.
    func isHub(_ slot: UInt32, between other: Ruler) -> Bool {
        let length: Float = moved(to: slot).head.length
        return measure == .dot
            ? length > 1.5 * max(head.length, other.head.length)
            : length < 0.9 * min(head.length, other.head.length)
    }
}

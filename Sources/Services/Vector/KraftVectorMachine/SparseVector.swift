import KraftMachines

/// A vector of which most numbers are zero, such as the weights of a text's words. Its nearness to
/// another one is their dot product.
public struct SparseVector: Hashable, Sendable, ExpressibleByDictionaryLiteral {
    /// The most numbers in all sparse vectors of a point, or in a query.
    package static let countLimit: Int = 65_536

    /// The positions of the numbers, ascending.
    public let indices: [UInt32]
    /// The number at each of these positions.
    public let values: [Float]

    /// Creates a vector with these numbers at these positions.
    public init(_ numbers: [UInt32: Float]) {
        indices = numbers.keys.sorted()
        values = indices.compactMap { numbers[$0] }
    }

    /// Numbers with the same position are added.
    public init(dictionaryLiteral numbers: (UInt32, Float)...) {
        self.init(Dictionary(numbers, uniquingKeysWith: +))
    }

    /// The arrays must have the same length.
    package init(ascending indices: [UInt32], values: [Float]) {
        (self.indices, self.values) = (indices, values)
    }

    /// The dot product; nil if the vectors have no position in common.
    func product(with other: SparseVector) -> Float? {
        var (sum, position): (Float?, Int) = (nil, 0)
        for (index, value) in zip(indices, values) {
            while position < other.indices.count, other.indices[position] < index { position += 1 }
            guard position < other.indices.count, other.indices[position] == index else { continue }
            sum = (sum ?? 0) + value * other.values[position]
        }
        return sum
    }
}

/// A point's vectors, by their positions among the collection's dense and sparse vectors.
package struct PointVectors: Sendable {
    package var dense: [Int: [Float]] = [:]
    package var sparse: [Int: SparseVector] = [:]

    package init() {}

    package init(of point: StoredPoint, _ specs: [VectorSpec]) {
        for index in specs.indices { dense[index] = point.vector(index, of: specs).map(Array.init) }
        point.visitSparse(specs) { sparse[$0] = $1 }
    }

    package mutating func replace(by other: PointVectors) {
        dense.merge(other.dense) { $1 }
        sparse.merge(other.sparse) { $1 }
    }
}

/// Sparse vectors follow the dense ones in `floats`. Each has its position, its length and its indices
/// as bit patterns, and then its values.
extension StoredPoint {
    package init(_ vectors: PointVectors) {
        self.init()
        for (index, vector) in vectors.dense.sorted(by: { $0.key < $1.key }) {
            floats = floats.isEmpty ? vector : floats + vector
            mask |= 1 << index
        }
        guard !vectors.sparse.isEmpty else { return }
        for (index, vector) in vectors.sparse.sorted(by: { $0.key < $1.key }) {
            floats += ([UInt32(index), UInt32(vector.indices.count)] + vector.indices).map(
                Float.init(bitPattern:))
            floats += vector.values
        }
        // The copy has no spare capacity.
        floats = floats.map(\.self)
    }

    func visitSparse(_ specs: [VectorSpec], _ visit: (Int, SparseVector) -> Void) {
        var rest: ArraySlice<Float> = floats.dropFirst(start(ofVector: specs.count, of: specs))
        while let index = rest.popFirst()?.bitPattern,
            let count = rest.popFirst().map({ Int($0.bitPattern) }),
            2 * count <= rest.count
        {
            visit(
                Int(index),
                SparseVector(
                    ascending: rest.prefix(count).map(\.bitPattern),
                    values: Array(rest.dropFirst(count).prefix(count))))
            rest = rest.dropFirst(2 * count)
        }
    }

    package func sparse(_ index: Int, of specs: [VectorSpec]) -> SparseVector? {
        var found: SparseVector?
        visitSparse(specs) { if $0 == index { found = $1 } }
        return found
    }
}

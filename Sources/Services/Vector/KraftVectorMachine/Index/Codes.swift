import CKraftVectors
import KraftMachines

/// Quantized copies of a shard's vectors, with 8 bits for each number. `PointIndex` searches these
/// "codes" for rough distances, and reads the exact vectors of only the best candidates.
///
/// Each vector has one row, at its slot (its number in the index). A row is a `kraft_row` header
/// and then the codes. The header has the row's own scale, so only the center is learned from a
/// sample. It also has the quantization error, from which `least` bounds the exact distance.
struct Codes {
    /// A query's vector, encoded like a row.
    struct Probe {
        fileprivate let row: [UInt8]
        fileprivate var head: kraft_row { row.withUnsafeBytes { $0.load(as: kraft_row.self) } }
    }

    private let distance: VectorDistance
    /// How codes are compared. Cosine uses the squared Euclidean distance: it ranks vectors of
    /// length 1 in the same order, and doesn't change when the center is subtracted.
    let measure: kraft_measure
    let rowSize: Int
    /// Subtracted before encoding, so that no bits are spent on what all vectors have in common.
    /// Has one number for each dimension.
    private(set) var center: [Float]
    /// One row for each slot. `rows.count` is a multiple of `rowSize`.
    private(set) var rows: [UInt8] = []

    init(_ spec: VectorSpec, sample: [ArraySlice<Float>]) {
        (distance, measure) = (
            spec.distance, spec.distance == .cosine ? .squares : spec.distance.measure
        )
        let step = Int(KRAFT_CODE_STEP)
        rowSize = MemoryLayout<kraft_row>.size + (spec.size + step - 1) / step * step
        center = Array(repeating: 0, count: spec.size)
        // Subtracting a center would change dot products, so their center stays zero.
        guard distance != .dot, !sample.isEmpty else { return }
        // An outlier would move the mean, so each number's outer eighths are left out.
        for index in center.indices {
            let values: [Float] = sample.map { $0[$0.startIndex + index] }.sorted()
            let inner: ArraySlice<Float> = values.dropFirst(values.count / 8).dropLast(
                values.count / 8)
            center[index] = inner.reduce(0, +) / Float(inner.count)
        }
    }

    var count: Int { rows.count / rowSize }

    mutating func reserve(_ count: Int) { rows.makeRoom(for: count * rowSize) }

    func probe(_ vector: ArraySlice<Float>) -> Probe {
        var row = [UInt8](repeating: 0, count: rowSize)
        vector.withUnsafeBufferPointer {
            VectorDistance.kernels.encode(measure, $0.baseAddress, center, center.count, &row)
        }
        return Probe(row: row)
    }

    /// Adds the next slot's row. Nil adds a placeholder, for a point that lacks this vector.
    mutating func append(_ vector: ArraySlice<Float>?) {
        rows.makeRoom(for: rowSize)
        rows += probe(vector ?? center[...]).row
    }

    /// Calls `body` with a `Ruler` that measures distances from `probe`. With a nil probe, the
    /// ruler must first be moved to a stored vector.
    func withRuler<Result>(_ probe: Probe?, _ body: (Ruler) -> Result) -> Result {
        rows.withUnsafeBytes { rows in
            (probe?.row ?? []).withUnsafeBytes { origin in
                body(
                    Ruler(
                        measure: measure, rows: rows.baseAddress, rowSize: rowSize,
                        origin: origin.baseAddress))
            }
        }
    }

    // MARK: Errors

    /// A lower bound on the exact distance, given the rough distance between the codes.
    ///
    /// - `share`: the fraction of the worst-case error to allow for. Only 1 gives a strict bound,
    ///   but the errors point in random directions, so they mostly cancel out.
    @inline(__always)
    func least(_ rough: Float, from query: kraft_row, to row: kraft_row, share: Float) -> Float {
        // `slack` allows for the rounding of floating-point sums.
        let (error, slack) = (share * (query.error + row.error), Float(1e-4))
        switch measure {
        case .absolutes: return rough * (1 - slack) - error * (1 + slack)
        case .dot:
            let spread = query.error * row.length + (query.length + query.error) * row.error
            return rough - share * spread - slack * query.length * row.length
        case .squares:
            let squares = max(0, rough - slack * (query.squared_length + row.squared_length))
            let gap = max(0, squares.squareRoot() - error)
            return distance == .cosine ? gap * gap / 2 - 1 - slack : gap * gap
        }
    }

    /// Whether the codes are too coarse to rank points at this distance, as happens in few
    /// dimensions or in a tight cluster. The search then scans instead of using the graph.
    func blurs(_ rough: Float, around probe: Probe) -> Bool {
        guard measure == .squares else {
            return measure == .absolutes && 8 * probe.head.error > rough
        }
        // A vector with few numbers may have an exact code by chance, while its neighbours don't.
        return 8 * max(probe.head.error, probe.head.scale) > max(0, rough).squareRoot()
    }

    // MARK: Bytes

    func write(to append: (UnsafeRawBufferPointer) -> Void) {
        precondition(rows.count.isMultiple(of: rowSize), "the codes must consist of whole rows")
        center.write(to: append)
        withUnsafeBytes(of: UInt32(count).littleEndian, append)
        rows.withUnsafeBytes(append)
    }

    mutating func load(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let size = center.count
        center = try reader.readNumbers()
        let bytes: UnsafeRawBufferPointer = try reader.read(
            count: Int(try reader.read(UInt32.self)) * rowSize)
        rows.makeRoom(for: bytes.count)
        rows += bytes
        guard center.count == size else { throw ByteReader.Malformed() }
    }
}

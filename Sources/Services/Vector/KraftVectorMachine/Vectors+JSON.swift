import KraftBase
import KraftBodies

extension JSON {
    /// The largest magnitude of a vector's component. It keeps distances from overflowing.
    private static let numberLimit: Float = 1e15

    /// The numbers of a vector. `owner` begins an error message.
    package func numbers(of owner: @autoclosure () -> String) throws(KraftError) -> [Float] {
        var numbers: [Float]?
        if case .floats(let floats) = self { numbers = floats }
        if case .array(let items) = self, items.allSatisfy({ $0.double != nil }) {
            numbers = items.compactMap(\.double).map(Float.init)
        }
        guard let numbers else {
            throw KraftError(.badRequest, "\(owner()): a vector must be a list of numbers")
        }
        if let bad = numbers.firstIndex(where: { !(abs($0) <= JSON.numberLimit) }) {
            throw KraftError(
                .badRequest, "\(owner()): number \(bad) of the vector is NaN, null or beyond ±1e15")
        }
        return numbers
    }
}

extension SparseVector {
    package init(_ json: JSON, of owner: @autoclosure () -> String) throws(KraftError) {
        guard case .array(let items)? = json["indices"], let list = json["values"] else {
            throw KraftError(.badRequest, "\(owner()): a sparse vector needs indices and values")
        }
        let values: [Float] = try list.numbers(of: owner())
        let indices: [UInt32] = items.compactMap { $0.double.flatMap(UInt32.init(exactly:)) }
        self.init(Dictionary(zip(indices, values)) { first, _ in first })
        guard self.indices.count == items.count, items.count == values.count else {
            throw KraftError(
                .badRequest,
                "\(owner()): a sparse vector needs one value for each index, and distinct indices from 0 to \(UInt32.max)"
            )
        }
        guard items.count <= SparseVector.countLimit else {
            throw KraftError(
                .tooLarge,
                "\(owner()): a sparse vector has up to \(SparseVector.countLimit) numbers")
        }
    }

    package var json: JSON {
        ["indices": .array(indices.map { .integer(Int64($0)) }), "values": .floats(values)]
    }
}

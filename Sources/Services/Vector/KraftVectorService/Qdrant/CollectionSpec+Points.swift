import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Checks the vectors and payloads of requests against a collection.
extension CollectionSpec {
    /// One of the collection's vectors, by its position among those of its kind.
    enum Position: Hashable {
        case dense(Int)
        case sparse(Int)
    }

    var positions: [Position] {
        vectors.indices.map(Position.dense) + (sparse ?? []).indices.map(Position.sparse)
    }

    func name(at position: Position) -> String {
        switch position {
        case .dense(let index): vectors[index].name
        case .sparse(let index): sparse?[index].name ?? ""
        }
    }

    /// The vector with this name. `owner` begins the error message.
    func position(of name: String, for owner: @autoclosure () -> String) throws(KraftError)
        -> Position
    {
        if let index = vectors.firstIndex(where: { $0.name == name }) { return .dense(index) }
        if let index = sparse?.firstIndex(where: { $0.name == name }) { return .sparse(index) }
        let known = positions.map { JSON.string(self.name(at: $0)).text }.joined(separator: ", ")
        throw KraftError(
            .badRequest,
            "\(owner()): no vector is called \(JSON.string(name.excerpt(60)).text); the collection has \(known)"
        )
    }

    /// Validates a point's field `vector`: one vector, or an object with named ones.
    func vectors(_ json: JSON?, of id: PointID) throws(KraftError) -> PointVectors {
        guard let json else { throw KraftError(.badRequest, "point \(id): its vector is missing") }
        var named = [JSON.Member(name: "", value: json)]
        if case .object(let members) = json {
            // A sparse vector and a model's input are objects too, but a vector may be called `model`.
            let isSingle: Bool =
                json["indices"] != nil && json["values"] != nil || json["model"] != nil
            if !isSingle || members.map(\.name).allSatisfy(positions.map(name).contains) {
                named = members
            }
        }
        var found: PointVectors = PointVectors()
        for each in named {
            switch try position(of: each.name, for: "point \(id)") {
            case .dense(let index):
                found.dense[index] = try vector(each.value, at: index, for: "point \(id)")
            case .sparse(let index):
                found.sparse[index] = try SparseVector(each.value, of: "point \(id)")
            }
        }
        return found
    }

    /// Validates a vector, and returns it as it is stored: normalized, if the distance is cosine.
    func vector(_ json: JSON, at index: Int, for owner: @autoclosure () -> String)
        throws(KraftError) -> [Float]
    {
        if json["model"] != nil {
            throw KraftError(.notImplemented, "\(owner()): vectors from a model aren't supported")
        }
        if case .array(let items) = json, items.first?.itemCount != nil {
            throw KraftError(.notImplemented, "\(owner()): multivectors aren't supported")
        }
        let floats: [Float] = try json.numbers(of: owner())
        guard floats.count == vectors[index].size else {
            throw KraftError(
                .badRequest,
                "\(owner()): Vector dimension error: expected dim: \(vectors[index].size), got \(floats.count)"
            )
        }
        guard vectors[index].distance == .cosine else { return floats.map(\.self) }
        let length = floats.reduce(0) { $0 + Double($1) * Double($1) }.squareRoot()
        return floats.map { length > 0 ? Float(Double($0) / length) : 0 }
    }

    /// A payload as it is stored. One that is too large is cut beyond the limit, and `check` refuses it.
    static func stored(payload: JSON) -> [UInt8] {
        payload == [:] ? [] : payload.text(stoppingBeyond: StoredPoint.sizeLimitBytes)
    }

    /// Validates a point's payload and size. The size includes all of the collection's dense vectors, so
    /// a payload can be checked without reading the point's vectors.
    func check(_ point: StoredPoint, _ id: PointID) throws(KraftError) {
        let count: Int = max(point.floats.count, vectors.reduce(0) { $0 + $1.size })
        guard point.payload.count + 4 * count <= StoredPoint.sizeLimitBytes else {
            throw KraftError(
                .tooLarge, "point \(id): over \(StoredPoint.sizeLimitBytes) bytes with its vectors")
        }
        // A payload that is nested too deeply, or has a field twice, would later be read as empty.
        do { if !point.payload.isEmpty { _ = try JSON(parsing: point.payload) } } catch {
            throw KraftError(.badRequest, "point \(id): its payload: \(error.message)")
        }
    }
}

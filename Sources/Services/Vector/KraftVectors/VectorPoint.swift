import Foundation
import KraftBodies
import KraftVectorMachine

/// A point of a vector collection, as `VectorStore` writes and returns it: a vector with its id and
/// its payload.
public struct VectorPoint: Equatable, Sendable {
    /// The id that identifies the point in its collection.
    public var id: PointID
    /// The vector. In an answer it is empty unless the call asked for it.
    public var vector: [Float]
    /// The sparse vector, if the collection has such. In an answer it is nil unless the call asked for vectors.
    public var sparse: SparseVector?
    /// A JSON object.
    public var payload: JSON
    /// The point's score, in the answer to a search. A higher score is nearer for cosine and dot,
    /// and a lower score is nearer for Euclid and Manhattan.
    public private(set) var score: Float?

    /// Creates a point without a score.
    ///
    /// The payload is a JSON object to store with the vector.
    public init(_ id: PointID, _ vector: [Float], payload: JSON = [:]) {
        (self.id, self.vector, self.payload) = (id, vector, payload)
    }

    /// Creates a point with a sparse vector. `vector` is empty if the point has no dense one.
    public init(_ id: PointID, _ vector: [Float], sparse: SparseVector, payload: JSON = [:]) {
        self.init(id, vector, payload: payload)
        self.sparse = sparse
    }

    /// The name that `VectorStore` gives a collection's sparse vector.
    static let sparseName: String = "sparse"

    var json: JSON {
        var vectors: JSON = .floats(vector)
        if let sparse {
            vectors = .object(
                (vector.isEmpty ? [] : [.init(name: "", value: vectors)]) + [
                    .init(name: VectorPoint.sparseName, value: sparse.json)
                ])
        }
        return ["id": id.json, "vector": vectors, "payload": payload]
    }

    /// Decodes the point's payload.
    public func decode<Payload: Decodable>(_: Payload.Type = Payload.self) throws -> Payload {
        try JSONDecoder().decode(Payload.self, from: Data(payload.text.utf8))
    }

    init(answer json: JSON) throws(KraftError) {
        self.init(try PointID(json["id"] ?? .null, at: "id"), [], payload: json["payload"] ?? [:])
        if case .floats(let floats)? = json["vector"]?[""] ?? json["vector"] { vector = floats }
        if let found = json["vector"]?[VectorPoint.sparseName], found["indices"] != nil {
            sparse = try SparseVector(found, of: "vector")
        }
        score = try JSONFields(json, known: nil).number("score").map(Float.init)
    }
}

/// Selects the points that a call applies to. A key is a path into the payload, such as `city`,
/// `address.city` or `stops[].name`.
public struct PointFilter: Equatable, Sendable {
    /// The filter in Qdrant's JSON form.
    public let json: JSON

    /// Creates a filter from its JSON form, for conditions that have no method here.
    public init(json: JSON) { self.json = json }

    private static func must(_ condition: JSON) -> PointFilter {
        PointFilter(json: ["must": [condition]])
    }

    /// The key has one of these texts, integers or flags.
    public static func key(_ key: String, is values: JSON...) -> PointFilter {
        must(["key": .string(key), "match": ["any": .array(values)]])
    }

    /// The key has a number in this range.
    public static func key(_ key: String, in range: ClosedRange<Double>) -> PointFilter {
        must([
            "key": .string(key),
            "range": ["gte": .number(range.lowerBound), "lte": .number(range.upperBound)],
        ])
    }

    /// The key has a number in this range. All 64 bits count, as ids and nanoseconds need.
    public static func key(_ key: String, in range: ClosedRange<Int>) -> PointFilter {
        let least: JSON = .integer(Int64(range.lowerBound))
        let most: JSON = .integer(Int64(range.upperBound))
        return must(["key": .string(key), "range": ["gte": least, "lte": most]])
    }

    /// The key's text has all these words, in any order and case.
    public static func key(_ key: String, hasWords words: String) -> PointFilter {
        must(["key": .string(key), "match": ["text": .string(words)]])
    }

    /// The point has one of these ids.
    public static func ids(_ ids: [PointID]) -> PointFilter {
        must(["has_id": .array(ids.map(\.json))])
    }
    /// All of the filters match.
    public static func all(_ parts: PointFilter...) -> PointFilter {
        PointFilter(json: ["must": .array(parts.map(\.json))])
    }
    /// At least one of the filters matches.
    public static func any(_ parts: PointFilter...) -> PointFilter {
        PointFilter(json: ["should": .array(parts.map(\.json))])
    }
    /// The filter doesn't match.
    public static func not(_ part: PointFilter) -> PointFilter {
        PointFilter(json: ["must_not": [part.json]])
    }
}

/// How a search weights the numbers of a sparse query.
public enum SparseWeighting: Sendable {
    /// As they are.
    case plain
    /// By their inverse document frequencies in the whole collection, so that rare words count more.
    case idf
}

/// How a hybrid search merges its two rankings.
public enum Fusion: String, Sendable {
    /// Reciprocal rank fusion, which looks only at the ranks.
    case rrf
    /// Distribution-based score fusion, which adds the normalized scores. It needs the distance cosine or dot.
    case dbsf
}

/// How the points of a collection are divided among its initial shards.
public enum Sharding: Equatable, Sendable {
    /// Evenly, by the hash of the id. Each search asks all shards.
    case byID(shards: Int)
    /// By the hash of a text field of the payload, such as a tenant. A call whose filter names
    /// values of that field asks only their shards.
    case byHash(of: String, shards: Int)
    /// By ranges of a text field of the payload. The first shard has the texts before the first
    /// border.
    case byRange(of: String, borders: [String])
}

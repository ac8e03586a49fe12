import CKraftVectors
import KraftBodies
import KraftMachines

/// How the distance between two vectors is measured.
public enum VectorDistance: String, CaseIterable, Codable, Sendable {
    /// Cosine similarity. Vectors are normalized to length 1 when they are stored.
    case cosine = "Cosine"
    case dot = "Dot"
    case euclid = "Euclid"
    case manhattan = "Manhattan"

    /// The fastest C functions for distances that this processor can run.
    static let kernels = kraft_choose_kernels(false)

    var measure: kraft_measure {
        self == .euclid ? .squares : self == .manhattan ? .absolutes : .dot
    }

    /// The distance between two vectors of the same size. A smaller result is nearer.
    package func between(_ a: [Float], _ b: ArraySlice<Float>) -> Float {
        b.withUnsafeBufferPointer {
            VectorDistance.kernels.distance(measure, a, $0.baseAddress, $0.count)
        }
    }

    /// Converts a result of `between` to the score that clients see.
    package func score(_ distance: Float) -> Float {
        self == .euclid ? distance.squareRoot() : self == .manhattan ? distance : 0 - distance
    }
}

/// Describes one of the named vectors that a collection's points have, and its search graph (HNSW).
package struct VectorSpec: Hashable, Codable, BinaryCodable, Sendable {
    package static let sizeLimit = 65_536

    package var name: String
    package var size: Int
    package var distance: VectorDistance
    /// The number of links of a point in the graph: HNSW's M. 0 means no graph.
    package var linkCount = 16
    /// The number of candidates for those links: HNSW's efConstruction.
    package var buildEffort = 100

    package init(_ name: String, size: Int, _ distance: VectorDistance) {
        (self.name, self.size, self.distance) = (name, size, distance)
    }
}

/// Describes one of the named sparse vectors that a collection's points have.
package struct SparseSpec: Hashable, Codable, Sendable {
    package var name: String
    /// Whether a query's numbers are weighted by their inverse document frequencies.
    package var usesIDF: Bool

    package init(_ name: String, usesIDF: Bool) { (self.name, self.usesIDF) = (name, usesIDF) }
}

/// A field of the points' payloads that has an index, to speed up filters.
package struct IndexedField: Hashable, Codable, Sendable {
    package var path: String
    /// The index type, by its name in Qdrant.
    package var type: String
    /// The limits on the length of the words that count in a text.
    package var shortestWord: Int?
    package var longestWord: Int?
    /// The index's settings as JSON, if it was created with some.
    package var settings: String?

    /// Whether `Filter.using` matches other points with this index.
    package var changesMatches: Bool { type != "bool" }

    /// Nil unless the index serves `match`.
    var spelling: Filter.Spelling? { isOff("lookup") ? nil : Filter.Spelling(rawValue: type) }

    /// Nil unless the index serves `range` and `order_by`.
    var rangeKind: RangeKind? { isOff("range") ? nil : RangeKind(rawValue: type) }

    private func isOff(_ setting: String) -> Bool {
        guard type == "integer", let settings, let json = try? JSON(parsing: Array(settings.utf8))
        else { return false }
        return json[setting] == JSON.bool(false)
    }

    package init(_ path: String, type: String) { (self.path, self.type) = (path, type) }
}

extension [IndexedField] {
    var byPath: [PayloadPath: IndexedField] {
        var fields: [PayloadPath: IndexedField] = [:]
        for field in reversed() {
            if let path = try? PayloadPath(field.path) { fields[path] = field }
        }
        return fields
    }
}

/// The definition of a vector collection, as the `Catalog` stores it: its vectors, and how its
/// points are divided among shards. Each shard is a Raft group.
package struct CollectionSpec: Hashable, Codable, Sendable {
    /// `StoredPoint.mask` has one bit for each vector.
    package static let vectorLimit = 8
    package static let indexLimit = 32

    package var name: String
    /// Identifies the collection's keyspace. The catalog never issues a number twice.
    package var number: UInt64 = 0
    package var vectors: [VectorSpec]
    package var shardCount = 1
    /// The number of replicas of each shard. Nil for the cluster's policy.
    package var copies: Int?
    /// The nodes that first hold the shards, if placement is manual.
    package var voters: [UInt32] = []
    /// The payload field whose text determines a point's shard. If nil, the point's id does.
    package var shardField: String?
    /// The borders between the initial shards when sharding by range. Nil when sharding by hash.
    package var borders: [String]?
    package var indexes: [IndexedField] = []
    package var sparse: [SparseSpec]?
    /// Further names of the collection.
    package var aliases: [String]?
    /// The settings that it was created or changed with, as JSON. Many are only shown again.
    package var settings: String?
    /// Rises with each change.
    package var revision: UInt64?

    package func isCalled(_ text: String) -> Bool {
        name.utf8.elementsEqual(text.utf8)
            || aliases?.contains { $0.utf8.elementsEqual(text.utf8) } == true
    }

    /// Whether stored points mean the same under both specs.
    func hasLayout(of other: CollectionSpec) -> Bool {
        vectors.elementsEqual(other.vectors) {
            ($0.name, $0.size, $0.distance) == ($1.name, $1.size, $1.distance)
        }
            && sparse?.map(\.name) == other.sparse?.map(\.name)
    }

    package init(_ name: String, vectors: [VectorSpec]) {
        (self.name, self.vectors) = (name, vectors)
    }

    /// Whether the spec is safe to open. The service checks more, but a program can bypass the
    /// service and write to the catalog directly.
    var isSound: Bool {
        ((sparse == nil ? 1 : 0)...CollectionSpec.vectorLimit).contains(vectors.count)
            && (1...256).contains(shardCount)
            && !voters.contains(0)
            && vectors.allSatisfy {
                (1...VectorSpec.sizeLimit).contains($0.size) && (4...1_000).contains($0.buildEffort)
                    && ($0.linkCount == 0 || (4...128).contains($0.linkCount))
            }
    }
}

import CKraftVectors
import KraftMachines

/// How near two vectors are.
public enum VectorDistance: String, CaseIterable, Codable, Sendable {
    /// Vectors are stored with the length 1.
    case cosine = "Cosine"
    case dot = "Dot"
    case euclid = "Euclid"
    case manhattan = "Manhattan"

    static let kernels = kraft_choose_kernels(false)

    var measure: kraft_measure {
        self == .euclid ? .squares : self == .manhattan ? .absolutes : .dot
    }

    /// Less is nearer. Both must have the same size.
    package func between(_ a: [Float], _ b: ArraySlice<Float>) -> Float {
        b.withUnsafeBufferPointer {
            VectorDistance.kernels.distance(measure, a, $0.baseAddress, $0.count)
        }
    }

    /// What users are told of a result of `between`.
    package func score(_ distance: Float) -> Float {
        self == .euclid ? distance.squareRoot() : self == .manhattan ? distance : 0 - distance
    }
}

/// One of the vectors that a collection's points have.
package struct VectorSpec: Hashable, Codable, BinaryCodable, Sendable {
    package static let sizeLimit = 65_536

    package var name: String
    package var size: Int
    package var distance: VectorDistance
    /// HNSW's M; 0 for no graph.
    package var linkCount = 16
    /// HNSW's efConstruction.
    package var buildEffort = 100

    package init(_ name: String, size: Int, _ distance: VectorDistance) {
        (self.name, self.size, self.distance) = (name, size, distance)
    }
}

package struct IndexedField: Hashable, Codable, Sendable {
    package var path: String
    /// As Qdrant calls it.
    package var type: String

    package init(_ path: String, type: String) { (self.path, self.type) = (path, type) }
}

package struct CollectionSpec: Hashable, Codable, Sendable {
    /// A point has a bit for each.
    package static let vectorLimit = 8
    package static let indexLimit = 32

    package var name: String
    /// Names its keyspace. The catalog gives out each once.
    package var number: UInt64 = 0
    package var vectors: [VectorSpec]
    package var shardCount = 1
    /// Nil for the cluster's policy.
    package var copies: Int?
    /// The first members of its groups, if placement is manual.
    package var voters: [UInt32] = []
    /// The field of the payload whose text decides where a point is. Otherwise its id does.
    package var shardField: String?
    /// The texts at which the first shards begin. Nil for hashes.
    package var borders: [String]?
    package var indexes: [IndexedField] = []

    package init(_ name: String, vectors: [VectorSpec]) {
        (self.name, self.vectors) = (name, vectors)
    }

    /// Programs can write to the catalog past the service, which checks more.
    var isSound: Bool {
        (1...CollectionSpec.vectorLimit).contains(vectors.count) && (1...256).contains(shardCount)
            && !voters.contains(0)
            && vectors.allSatisfy {
                (1...VectorSpec.sizeLimit).contains($0.size) && (4...1_000).contains($0.buildEffort)
                    && ($0.linkCount == 0 || (4...128).contains($0.linkCount))
            }
    }
}

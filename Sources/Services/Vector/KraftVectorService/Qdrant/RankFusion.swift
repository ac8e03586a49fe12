import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// A point in the result of a query, or of one of its prefetches.
struct RankedPoint: Sendable {
    var hit: Hit
    var score: Double
    var order: OrderValue?
}

/// Merges the results of a query's prefetches into one ranking.
struct RankFusion {
    /// For reciprocal rank fusion (Cormack and others, 2009): how much it damps the first ranks. Nil for
    /// distribution-based score fusion.
    private let damping: Double?
    private let weights: [Double]

    /// Nil if the query isn't a fusion.
    init?(_ query: JSON, sourceCount: Int, at path: String) throws(KraftError) {
        guard let kind = ["fusion", "rrf", "dbsf"].first(where: { query[$0] != nil }) else {
            return nil
        }
        let outer: JSONFields = try JSONFields(query, known: [kind], at: "\(path)query.")
        let name: String = kind == "fusion" ? try outer.required(kind) : kind
        guard ["rrf", "dbsf"].contains(name) else {
            throw outer.refusal(kind, "must be rrf or dbsf")
        }
        guard sourceCount > 0 else { throw outer.refusal(kind, "needs a prefetch") }
        let fields: JSONFields? =
            kind == "fusion"
            ? nil : try outer.object(kind, known: name == "rrf" ? ["k", "weights"] : ["weights"])
        let constant: Int = try fields?.integer("k", in: 1...Int(Int32.max)) ?? 2
        damping = name == "rrf" ? Double(constant) : nil
        let given: [Float]? = try fields?["weights"]?.numbers(of: "\(path)query.\(kind).weights")
        weights = given?.map(Double.init) ?? Array(repeating: 1, count: sourceCount)
        guard weights.count == sourceCount, weights.allSatisfy({ $0 >= 0 }) else {
            throw outer.refusal(
                "\(kind).weights", "must have a number for each prefetch, and none may be negative")
        }
    }

    /// Points with equal scores stay in the order in which they first appear.
    func merge(_ sources: [[RankedPoint]]) -> [RankedPoint] {
        var (merged, positions): ([RankedPoint], [[UInt8]: Int]) = ([], [:])
        for (source, weight) in zip(sources, weights) {
            for (point, share) in zip(source, shares(of: source.map(\.score), weight: weight)) {
                let position: Int = positions[point.hit.key] ?? merged.count
                if position == merged.count { merged.append(RankedPoint(hit: point.hit, score: 0)) }
                positions[point.hit.key] = position
                merged[position].score += share
            }
        }
        return merged.sorted { $0.score > $1.score }
    }

    private func shares(of scores: [Double], weight: Double) -> [Double] {
        if let damping { return scores.indices.map { 1 / (Double($0 + 1) / weight + damping - 1) } }
        // Three standard deviations below the mean count as 0, and three above it as 1.
        let mean: Double = scores.reduce(0, +) / Double(scores.count)
        let variance: Double =
            scores.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / Double(max(1, scores.count - 1))
        return scores.map {
            weight * (0.5 + (variance > 0 ? ($0 - mean) / (6 * variance.squareRoot()) : 0))
        }
    }
}

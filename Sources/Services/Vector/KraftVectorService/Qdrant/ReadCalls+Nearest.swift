import Foundation
import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Searches for the points that are nearest to a dense or sparse vector.
extension ReadCalls {
    /// A search whose vector is known.
    struct Nearest {
        var query: ShardQuery
        /// Sparse vectors have the dot product.
        var distance: VectorDistance = .dot
        /// Set for `mmr` (maximal marginal relevance), which picks diverse points among the nearest.
        var diversity: Float?
    }

    /// The effort on a replica that hasn't sampled its recall.
    private static let defaultEffort = 64

    /// Parses a stage's query.
    func nearest(_ json: JSON, in stage: Stage) async throws(KraftError) -> Nearest {
        let (fields, path): (JSONFields, String) = (stage.fields, stage.path)
        var (input, mmr): (JSON, JSONFields?) = (json, nil)
        if case .object = input, input["indices"] == nil, input["model"] == nil {
            let nearest = try JSONFields(input, known: ["nearest", "mmr"], at: "\(path)query.")
            (input, mmr) = (
                nearest["nearest"] ?? .null,
                try nearest.object("mmr", known: ["diversity", "candidates_limit"])
            )
        }
        var nearest: Nearest = Nearest(query: try query(for: stage, mmr))
        if let mmr {
            let diversity: Double = try mmr.number("diversity") ?? 0.5
            guard (0...1).contains(diversity) else {
                throw mmr.refusal("diversity", "must be from 0 to 1")
            }
            nearest.diversity = Float(diversity)
        }
        let position: CollectionSpec.Position = try spec.position(
            of: fields.text("using") ?? "", for: "\(path)using")
        var source: StoredPoint?
        if input.isID {
            let id = try PointID(input, at: "\(path)query")
            var list: ShardQuery = ShardQuery(.list)
            list.wantsVectors = true
            source = try await point(id, list).point
        }
        var lack: KraftError {
            KraftError(.badRequest, "\(path)query: point \(input.text) lacks this vector")
        }
        switch position {
        case .dense(let index):
            let stored: [Float]? = source?.vector(index, of: spec.vectors).map(Array.init)
            guard source == nil || stored != nil else { throw lack }
            nearest.query.vector =
                if let stored { stored } else {
                    try spec.vector(input, at: index, for: "\(path)query")
                }
            (nearest.query.vectorIndex, nearest.distance) = (index, spec.vectors[index].distance)
        case .sparse(let index):
            guard mmr == nil else {
                throw KraftError(
                    .notImplemented, "\(path)query.mmr: isn't supported for sparse vectors")
            }
            let stored: SparseVector? = source?.sparse(index, of: spec.vectors)
            guard source == nil || stored != nil else { throw lack }
            nearest.query.sparse =
                if let stored { stored } else { try SparseVector(input, of: "\(path)query") }
            nearest.query.vectorIndex = index
            if spec.sparse?[index].usesIDF == true { try await weighByIDF(&nearest.query) }
        }
        return nearest
    }

    /// A stage's query for the shards, without its vector.
    private func query(for stage: Stage, _ mmr: JSONFields?) throws(KraftError) -> ShardQuery {
        // Three parameters are ignored: quantized results are always rescored, and every point is always
        // searchable.
        let refused: [String] = ["idf", "max_sparse_dims"]
        let params = try stage.fields.object(
            "params",
            known: ["hnsw_ef", "exact", "quantization", "indexed_only", "acorn"] + refused)
        if params?["idf"] != "global" { try params?.refuse(refused) }
        var query: ShardQuery = stage.view?.query(.search) ?? ShardQuery(.search)
        let shown: Int = try stage.fields.integer("limit") ?? 10
        query.limit =
            try mmr?.integer("candidates_limit", in: 0...1_000)
            ?? (mmr == nil ? stage.count : shown)
        if mmr != nil, query.limit > 1_000 {
            throw stage.fields.refusal("limit", "with mmr it is 1000 at most")
        }
        query.wantsVectors = query.wantsVectors || mmr != nil
        let effort: Int? =
            try params?.flag("exact") == true
            ? 0 : params?.integer("hnsw_ef", in: 1...ReadCalls.pointLimit)
        (query.effort, query.adaptsEffort) = (effort ?? ReadCalls.defaultEffort, effort == nil)
        return query
    }

    /// All shards are counted, so scores don't depend on where the points are.
    private func weighByIDF(_ search: inout ShardQuery) async throws(KraftError) {
        var query: ShardQuery = search
        query.work = .frequencies
        let answers: [ShardAnswer] = try await collection.ask(
            query, Selection(nil), call.consistency, call.timeout)
        search.weigh(by: answers)
    }

    func search(_ nearest: Nearest, _ selection: Selection, in stage: Stage)
        async throws(KraftError)
        -> (points: [RankedPoint], isComplete: Bool)
    {
        var (query, isComplete): (ShardQuery, Bool) = (nearest.query, stage.view != nil)
        var hits: [Hit]
        do throws(KraftError) {
            hits = try await collection.search(query, selection, call.consistency, call.timeout)
        } catch {
            guard error.code == .tooLarge, isComplete else { throw error }
            (query.wantsPayloads, query.wantsVectors, isComplete) = (
                false, nearest.diversity != nil, false
            )
            hits = try await collection.search(query, selection, call.consistency, call.timeout)
        }
        let distance: VectorDistance = nearest.distance
        // Scores have single precision, so a score that is shown as the threshold is equal to it.
        if let threshold = try stage.fields.number("score_threshold").map(Float.init) {
            let sign: Float = distance == .cosine || distance == .dot ? 1 : -1
            hits = hits.prefix { sign * distance.score($0.distance) > sign * threshold }
        }
        if let diversity = nearest.diversity {
            hits = diverse(hits, query.vectorIndex, count: stage.count, diversity)
        }
        return (
            hits.map { RankedPoint(hit: $0, score: Double(distance.score($0.distance))) },
            isComplete
        )
    }

    /// Picks hits by maximal marginal relevance (Carbonell and Goldstein, 1998). Each pick is near
    /// the query, and far from the earlier picks.
    private func diverse(_ hits: [Hit], _ index: Int, count: Int, _ diversity: Float) -> [Hit] {
        var rest = hits.compactMap { hit in
            hit.point.vector(index, of: spec.vectors).map {
                (hit: hit, vector: $0, gap: Float.infinity)
            }
        }
        var chosen: [Hit] = []
        while chosen.count < count, !rest.isEmpty {
            func cost(_ each: Int) -> Float {
                (1 - diversity) * rest[each].hit.distance - diversity * rest[each].gap
            }
            let best = rest.remove(
                at: chosen.isEmpty ? 0 : rest.indices.min { cost($0) < cost($1) } ?? 0)
            chosen.append(best.hit)
            let vector = Array(best.vector)
            for each in rest.indices {
                rest[each].gap = min(
                    rest[each].gap, spec.vectors[index].distance.between(vector, rest[each].vector))
            }
        }
        return chosen
    }
}

extension ShardQuery {
    /// Multiplies a sparse query's numbers by their inverse document frequencies, as BM25 has them.
    fileprivate mutating func weigh(by frequencies: [ShardAnswer]) {
        let total: Double = frequencies.reduce(0) { $0 + Double($1.count) }
        for index in vector.indices {
            let count: Double = frequencies.reduce(0) {
                $0 + Double($1.frequencies.dropFirst(index).first ?? 0)
            }
            vector[index] *= Float(log(1 + (total - count + 0.5) / (count + 0.5)))
        }
    }
}

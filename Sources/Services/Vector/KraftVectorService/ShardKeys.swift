import KraftMultiRaft
import KraftVectorMachine

/// Maps a vector collection's points to keys, and so to shards. A key is the point's id. A
/// collection may instead be sharded by a payload field such as a tenant, its "shard field". Then
/// that field's text precedes the id, and a filter on the field needs only some shards.
extension CollectionSpec {
    /// The first byte of each key when sharding by range. It keeps the prefixes of access tokens
    /// from matching the key.
    private static let rangeMark = "\u{2}"
    private static let textLimitBytes = 200

    package var division: KeyDivision {
        borders.map { .range(borders: $0.map { CollectionSpec.rangeMark + $0 }) }
            ?? .hash(groups: shardCount)
    }

    /// The key prefix for a shard field's text. When sharding by hash, the text is put in braces,
    /// because only the part between braces is hashed.
    private func start(of text: some Sequence<UInt8>) -> [UInt8] {
        borders == nil
            ? [2] + "{=".utf8 + text + "}".utf8 : Array(CollectionSpec.rangeMark.utf8) + text + [0]
    }

    /// A filter for exactly these points. With a shard field, their ids alone may match others too.
    func filter(for hits: [Hit]) -> JSON {
        guard let shardField, !hits.isEmpty else { return Selection.filter(ids: hits.map(\.id)) }
        let byText: [[UInt8]: [Hit]] = Dictionary(grouping: hits) {
            Array($0.key.dropFirst(start(of: []).count - 1).dropLast(PointID.sizeBytes + 1))
        }
        let choices: [JSON] = byText.map { text, hits in
            let value: JSON = .string(String(decoding: text, as: UTF8.self))
            let field: JSON = ["key": .string("\"\(shardField)\""), "match": ["value": value]]
            return ["must": [field, ["has_id": .array(hits.map(\.id.json))]]]
        }
        return ["should": .array(choices)]
    }

    func key(of id: PointID, payload: JSON) throws(KraftError) -> [UInt8] {
        guard let shardField else { return id.bytes }
        guard case .string(let text)? = payload[shardField],
            text.utf8.count <= CollectionSpec.textLimitBytes
        else {
            throw KraftError(
                .badRequest,
                "point \(id): its payload needs \(shardField), a text of up to \(CollectionSpec.textLimitBytes) bytes"
            )
        }
        return start(of: text.utf8) + id.bytes
    }

    /// The part of the keyspace that can hold a filter's matches. Nil if all shards must be asked.
    func part(for filter: Filter?, in placement: KeyPart.Placement) -> KeyPart? {
        let path = try? PayloadPath("\"\(shardField ?? "")\"")
        let starts = filter?.narrowed { condition -> [[UInt8]]? in
            switch condition {
            case .id(let ids) where shardField == nil: ids.map(\.bytes)
            case .oneOf(path, let terms) where shardField != nil:
                terms.compactMap { if case .text(let text) = $0 { start(of: text) } else { nil } }
            default: nil
            }
        }
        guard let starts, starts.count <= 100 else { return nil }
        var part = KeyPart(noneOf: placement)
        for start in starts {
            // Cover all routing positions that begin with this one: the end is the position plus
            // one.
            let first = start.withUnsafeBytes(placement.position)
            var end = first
            guard let last = end.lastIndex(where: { $0 < 255 }) else { return nil }
            end[last...] = [end[last] + 1] + repeatElement(0, count: end.count - last - 1)
            guard let more = KeyPart(placement, from: first, to: end) else { return nil }
            part = part.union(more)
        }
        return part
    }
}

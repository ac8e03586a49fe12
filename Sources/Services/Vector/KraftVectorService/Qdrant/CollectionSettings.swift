import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// The settings of a collection as JSON, in the form of the request that creates it. Most of them tune
/// Qdrant's files and optimizers. Kraft has no such things, and they change no answer. So they are only
/// checked, stored and shown again.
enum CollectionSettings {
    /// What a setting's value must be.
    indirect enum Kind: Sendable {
        case flag, count, number, any
        case object([String: Kind])
    }

    private static let sizeLimitBytes: Int = 32 << 10

    private static let graph: Kind = .object([
        "m": .count, "ef_construct": .count, "full_scan_threshold": .count,
        "max_indexing_threads": .count,
        "on_disk": .flag, "memory": .any, "payload_m": .count, "inline_storage": .flag,
        "indexing_algorithm": .any, "indexing_effort": .any,
    ])
    /// Of a dense vector, and of a sparse one. These can be changed.
    static let dense: [String: Kind] = [
        "hnsw_config": graph, "quantization_config": .any, "on_disk": .flag, "memory": .any,
    ]
    static let sparse: [String: Kind] = [
        "modifier": .any,
        "index": .object([
            "full_scan_threshold": .count, "on_disk": .flag, "memory": .any, "datatype": .any,
        ]),
    ]
    /// A description has these under `params`, and so has a change.
    static let params: [String: Kind] = [
        "on_disk_payload": .flag, "write_consistency_factor": .count, "read_fan_out_factor": .count,
        "read_fan_out_delay_ms": .count, "payload": .any, "id_tracker": .any,
    ]
    static let others: [String: Kind] = [
        "hnsw_config": graph, "quantization_config": .any, "strict_mode_config": .any,
        "metadata": .any,
        "rescoring_strategy": .any,
        "wal_config": .object([
            "wal_capacity_mb": .count, "wal_segments_ahead": .count, "wal_retain_closed": .count,
        ]),
        "optimizers_config": .object([
            "deleted_threshold": .number, "vacuum_min_vector_number": .count,
            "default_segment_number": .count,
            "max_segment_size": .count, "memmap_threshold": .count, "indexing_threshold": .count,
            "flush_interval_sec": .count, "max_optimization_threads": .any,
            "prevent_unoptimized": .flag,
        ]),
    ]

    /// Call it before `updated(by:)`, whose time is quadratic in the number of fields.
    static func checkSize(of settings: JSON) throws(KraftError) {
        guard settings.text(stoppingBeyond: sizeLimitBytes).count > sizeLimitBytes else { return }
        throw KraftError(.tooLarge, "settings have up to \(sizeLimitBytes) bytes")
    }

    static func check(_ fields: JSONFields, _ kinds: [String: Kind]) throws(KraftError) {
        for (name, kind) in kinds.sorted(by: { $0.key < $1.key }) {
            switch kind {
            case .flag: _ = try fields.flag(name)
            case .count: _ = try fields.integer(name, in: 0...Int.max)
            case .number: _ = try fields.number(name)
            case .any: break
            case .object(let inner):
                let isOpen: Bool = name == "wal_config" || name == "optimizers_config"
                if let object = try fields.object(name, known: isOpen ? nil : Array(inner.keys)) {
                    try check(object, inner)
                }
            }
        }
    }
}

extension JSON {
    var members: [Member] { if case .object(let members) = self { members } else { [] } }

    func keeping(_ names: some Collection<String>) -> JSON {
        .object(members.filter { names.contains($0.name) })
    }

    /// These settings with some changes. Null changes nothing, but removes a field of `metadata`.
    ///
    /// - `areVectors`: the fields are vectors, whose names have no special meaning.
    func updated(by changes: JSON, areVectors: Bool = false) -> JSON {
        var result: [Member] = members
        for change in changes.members where change.value != .null {
            var value: JSON = change.value
            let setting: String? = areVectors ? nil : change.name
            if setting == "metadata" {
                value = (self[change.name] ?? [:]).merging(value.members, at: nil)
            } else if case .object = value {
                // One kind of quantization replaces another.
                value = (setting == "quantization_config" ? [:] : self[change.name] ?? [:])
                    .updated(
                        by: value, areVectors: setting == "vectors" || setting == "sparse_vectors")
            }
            let index: Int? = result.firstIndex { $0.name == change.name }
            if let index {
                result[index].value = value
            } else {
                result.append(Member(name: change.name, value: value))
            }
        }
        return .object(
            result.filter { $0 != Member(name: "quantization_config", value: "Disabled") })
    }
}

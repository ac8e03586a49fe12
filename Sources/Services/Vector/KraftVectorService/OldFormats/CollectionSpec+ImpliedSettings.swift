import KraftServer
import KraftVectorMachine

extension CollectionSpec {
    /// The settings that the spec stands for. A collection of format 4 has stored none.
    var impliedSettings: JSON {
        let graph: JSON? = vectors.first?.graphJSON
        let named: [JSON.Member] = vectors.map {
            let own: JSON = $0.graphJSON == graph ? $0.json.keeping(["size", "distance"]) : $0.json
            return JSON.Member(name: $0.name, value: own)
        }
        return ["vectors": .object(named), "hnsw_config": graph ?? [:]]
    }
}

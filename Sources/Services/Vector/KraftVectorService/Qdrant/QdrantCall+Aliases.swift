import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Aliases are further names of collections. A token that allows an alias can use its collection by that
/// name, so changing an alias needs a token for both.
extension QdrantCall {
    static let actionLimit: Int = 1_000

    /// Lists the aliases of one collection, or of all.
    func aliases(of name: String?) async throws(KraftError) -> JSON {
        let specs: [CollectionSpec] = try await collections.all(consistency, timeout).filter {
            name.map($0.isCalled) ?? true
        }
        if let name, specs.isEmpty { throw .noCollection(name) }
        let pairs: [JSON] = specs.filter { allows(.read, $0.name) }.flatMap { spec in
            (spec.aliases ?? []).filter { allows(.read, $0) }.map {
                ["alias_name": .string($0), "collection_name": .string(spec.name)]
            }
        }
        return ["aliases": .array(pairs)]
    }

    /// Makes all changes of the request in one step, or none.
    func changeAliases() async throws(KraftError) -> JSON {
        let fields: JSONFields = try fields(["actions"])
        guard let actions = try fields.list("actions"), actions.count <= QdrantCall.actionLimit
        else {
            throw fields.refusal("actions", "must be a list of up to \(QdrantCall.actionLimit)")
        }
        let changes: [Catalog.AliasChange] = try actions.indices.map { index throws(KraftError) in
            try change(
                JSONFields(
                    actions[index], known: ["create_alias", "rename_alias", "delete_alias"],
                    at: "actions[\(index)]."))
        }
        try await checkPresentCollections(of: changes)
        switch try await collections.change(.aliases(changes), timeout) {
        case .switched: return true
        case .exists: throw KraftError(.conflict, "actions: a collection has the name of an alias")
        case .missing:
            throw KraftError(
                .notFound, "actions: a collection, or an alias to rename, doesn't exist")
        default: throw .catalogIsFull
        }
    }

    /// Throws unless the token allows the collections that the changed aliases name now.
    private func checkPresentCollections(of changes: [Catalog.AliasChange]) async throws(KraftError)
    {
        let closed: [CollectionSpec] = try await collections.all(.linearizable, timeout).filter {
            !allows(.write, $0.name)
        }
        let protected: Set<String> = Set(closed.flatMap { $0.aliases ?? [] })
        for change in changes {
            let aliases: [String] =
                switch change {
                case .create(let alias, _), .delete(let alias): [alias]
                case .rename(let old, let alias): [old, alias]
                }
            guard let alias = aliases.first(where: protected.contains) else { continue }
            throw KraftError(
                .forbidden, "actions: the token doesn't allow writing to the collection of \(alias)"
            )
        }
    }

    private func change(_ action: JSONFields) throws(KraftError) -> Catalog.AliasChange {
        func names(_ kind: String, _ known: [String]) throws(KraftError) -> [String]? {
            guard let fields = try action.object(kind, known: known) else { return nil }
            return try known.map { field throws(KraftError) in
                let name: String = try fields.required(field)
                try CollectionSpec.check(name: name, as: field)
                guard allows(.write, name) else {
                    throw KraftError(.forbidden, "\(field): the token doesn't allow writing to it")
                }
                return name
            }
        }
        let found: [Catalog.AliasChange] = [
            try names("create_alias", ["alias_name", "collection_name"]).map {
                .create($0[0], collection: $0[1])
            },
            try names("rename_alias", ["old_alias_name", "new_alias_name"]).map {
                .rename($0[0], to: $0[1])
            },
            try names("delete_alias", ["alias_name"]).map { .delete($0[0]) },
        ].compactMap(\.self)
        guard found.count == 1 else {
            throw action.refusal("create_alias", "give it, or rename_alias, or delete_alias")
        }
        return found[0]
    }
}

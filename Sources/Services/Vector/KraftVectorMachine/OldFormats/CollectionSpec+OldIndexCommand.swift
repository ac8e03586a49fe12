extension CollectionSpec {
    /// Applies `Catalog.Command.index`, with which format 4 sets the index of a payload field. A nil
    /// type removes the index. Unlike an update, the command leaves the revision as it is.
    mutating func applyOldIndexCommand(path: String, type: String?) -> Catalog.Reply {
        indexes.removeAll { $0.path.utf8.elementsEqual(path.utf8) }
        if let type { indexes.append(IndexedField(path, type: type)) }
        return indexes.count <= CollectionSpec.indexLimit ? .done(self) : .full
    }
}

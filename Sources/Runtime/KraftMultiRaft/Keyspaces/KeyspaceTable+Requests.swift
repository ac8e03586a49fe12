extension KeyspaceTable {
    /// Why another node's or client's request can't be carried out; nil if it can, or somebody else checks that.
    ///
    /// - `serve`: asks the groups on this node.
    func objection(
        to request: KeyspaceRequest, for group: GroupName, _ serve: Keyspaces.Serve
    ) async -> KraftError? {
        guard case .transact(let bytes, _, _, let epoch) = request.work,
            let command = ByteReader.value(TransactionCommand.self, of: bytes, as: .command)
        else { return nil }
        let route = Route(group: group, epoch: Epoch(epoch))
        guard objection(to: command, for: route) != nil else { return nil }
        // The table may be old, or know of only one of the two groups between which keys have moved.
        if case .done(let claims) = await serve(KeyspaceRequest(group, .claims, timeout: .zero)) {
            _ = try? learn(claims.withUnsafeBytes { [Claim](bytes: $0) })
        }
        return objection(to: command, for: route)
    }
}

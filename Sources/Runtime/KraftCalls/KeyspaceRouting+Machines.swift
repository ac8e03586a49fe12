extension KeyspaceRouting {
    /// This routing with the machine's partition key.
    ///
    /// - Throws: `badRequest` if the machine declares one that Kraft can't enforce.
    package func declared<Machine: KeyedStateMachine>(by _: Machine.Type) throws(KraftError)
        -> KeyspaceRouting
    {
        let traits: MachineTraits = Machine.traits
        guard !traits.partitionKey.isDeclared || traits.records != nil || traits.isRelational else {
            throw KraftError(
                .badRequest,
                "\(Machine.typeName) declares a partition key, but Kraft can't see which keys it uses: "
                    + "make it a RecordStateMachine or a SQLiteModel")
        }
        var routing: KeyspaceRouting = self
        routing.partitionKey = traits.partitionKey
        // This declaration places no key, so the keyspace is created like one without any.
        return traits.partitionKey.isWholeKeyspace ? routing.declaringInPlace : routing
    }
}

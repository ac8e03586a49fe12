import KraftMachines

// A program that imports KraftMultiRaft gets this alias as `CommittedBatch`, because KraftMultiRaft
// exports the alias by name. Swift prefers a name that is exported alone to a name that comes with
// its whole module, as the names of KraftEngine do. The alias must therefore be declared in a
// module that KraftMultiRaft doesn't export as a whole, such as this module.

/// The batch of a machine that implements `apply(_:at:)` with a `LogIndex`.
@available(*, deprecated, message: "import Kraft instead, and let apply take an ApplyContext")
@_documentation(visibility: internal)
public typealias CommittedBatch = IndexedBatch

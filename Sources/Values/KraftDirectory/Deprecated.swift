import KraftMachines

// `CommittedBatch` means this in a program that imports KraftMultiRaft, which exports it by name. Swift
// prefers such a name to one that comes with its whole module, as those of KraftEngine do. So it can
// only be declared in a module that KraftMultiRaft doesn't export as a whole, such as this one.

/// The batch of a machine that implements `apply(_:at:)` with a `LogIndex`.
@available(*, deprecated, message: "import Kraft instead, and let apply take an ApplyContext")
@_documentation(visibility: internal)
public typealias CommittedBatch = IndexedBatch

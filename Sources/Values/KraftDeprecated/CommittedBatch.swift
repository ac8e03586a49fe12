import KraftMachines

/// The batch of a machine that implements `apply(_:at:)` with a `LogIndex`.
@available(*, deprecated, message: "import Kraft instead, and let apply take an ApplyContext")
public typealias CommittedBatch = IndexedBatch

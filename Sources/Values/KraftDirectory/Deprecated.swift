import KraftMachines

// A program that imports KraftMultiRaft gets this alias as `CommittedBatch`, because KraftMultiRaft
// exports the alias by name. Swift prefers a name that is exported alone to a name that comes with
// its whole module, as the names of KraftEngine do. The alias must therefore be declared in a
// module that KraftMultiRaft doesn't export as a whole, such as this module.

/// The batch of a machine that implements `apply(_:at:)` with a `LogIndex`.
@available(*, deprecated, message: "import Kraft instead, and let apply take an ApplyContext")
@_documentation(visibility: internal)
public typealias CommittedBatch = IndexedBatch

@available(*, deprecated, renamed: "DirectoryScheduler")
public typealias Steward = DirectoryScheduler

@available(*, deprecated, renamed: "NodeUpdate")
public typealias NodeNews = NodeUpdate

@available(*, deprecated, renamed: "GroupDescriptor")
public typealias GroupShape = GroupDescriptor

extension NodeReport {
    @available(*, deprecated, renamed: "UnknownPeer")
    public typealias Stranger = UnknownPeer

}

extension DirectoryScheduler {
    @available(*, deprecated, renamed: "Actions")
    public typealias Errands = Actions

    @available(*, deprecated, renamed: "hasUrgentWork")
    public var isInHaste: Bool { hasUrgentWork }
}

extension NodeReport {
    @available(*, deprecated, renamed: "unknownPeers")
    public var strangers: [UnknownPeer] {
        get { unknownPeers }
        set { unknownPeers = newValue }
    }
}

extension Directory {
    @available(*, deprecated, renamed: "updates(in:keepsPins:)")
    public func news(in reports: Reports, keepsPins: Bool = true) -> [DirectoryCommand] {
        updates(in: reports, keepsPins: keepsPins)
    }
}

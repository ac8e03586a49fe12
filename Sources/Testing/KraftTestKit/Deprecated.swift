import KraftEngine
import RaftCore

extension SequentialModel {
    public func prepared(
        unheard: [Operation], answers: [Answer]
    ) -> (model: Self, unheard: [Operation]) {
        (self, unheard)
    }
}

extension StateMachine {
    /// Whether commands that the machine can't decode are refused after they are committed.
    static var refusesWhenApplying: Bool { ApplyArgument.self == LogIndex.self }
}

/// Another name for `UnknownPeerConduct`.
@available(*, deprecated, renamed: "UnknownPeerConduct")
public typealias StrangerConduct = UnknownPeerConduct

extension Simulation {
    /// Another name for `connectUnknownPeer(_:at:)`.
    @available(*, deprecated, renamed: "connectUnknownPeer(_:at:)")
    public func meetStranger(_ conduct: UnknownPeerConduct, at node: NodeID) {
        connectUnknownPeer(conduct, at: node)
    }
}

/// What a read guarantees.
///
/// <!-- snippet: let visits: Group<Tally> -->
/// ```swift
/// let exact = try await visits.read(.sum)
/// let cheap = try await visits.read(.sum, .bounded(.seconds(2)))
/// ```
public enum ReadConsistency: Sendable, Hashable {
    /// Sees every write that was acknowledged, through any node, before the read began (ReadIndex,
    /// dissertation section 6.4). Costs one round to a quorum, shared by all concurrent reads.
    case linearizable
    /// Like `linearizable`, but a leader that holds a lease answers without asking other nodes.
    /// This relies on the nodes' clocks running at nearly the same rate. Leases are off by default
    /// (`Timing.leaseDuration`); without them, this is the same as `linearizable`.
    case lease
    /// Sees every write that was acknowledged longer ago than this.
    case bounded(Duration)
    /// Reads the state that this node has applied, however old. Costs no message.
    case local
}

/// The condition of a node's disk.
public enum DiskCondition: String, Sendable {
    /// The disk works as it should.
    case sound
    /// Several writes in a row were slow. Other nodes lead where they can.
    case slow
    /// Only a reserve is left, or no space at all. Others lead where they can. A group that has no
    /// majority without such nodes takes no more data.
    case full
    /// A write hangs. The node leads nothing.
    case stalled
    /// A write or sync failed: the node is fenced.
    case failed
}

/// An address that this node has failed to connect to.
public struct DialFailure: Hashable, Sendable, CustomStringConvertible {
    /// The address that was dialled.
    public var address: String
    /// What the network or the other side has said.
    public var reason: String

    public var description: String {
        guard isRefusal else { return "\(address) can't be reached: \(reason)" }
        // Both prefixes are 9 characters long.
        let cause =
            ["refused: ", "joining: "].contains(where: reason.hasPrefix)
            ? reason.dropFirst(9) : reason[...]
        return "\(address) answers, but the connection is refused: \(cause)"
    }

    /// Whether a node answered at the address, and the connection was then refused.
    let isRefusal: Bool
    /// What that node has found wrong with this node's data folder, if anything.
    let ownRefusal: NodeRefusal?

    /// Whether a process runs at the address, also if the connection has ended in its TLS handshake.
    var wasAnswered: Bool {
        isRefusal || reason.split(separator: " ").contains { $0 == "alert" || $0 == "certificate" }
    }

    package init(
        address: String, reason: String, isRefusal: Bool = false, ownRefusal: NodeRefusal? = nil
    ) {
        self.address = address
        self.reason = reason
        self.isRefusal = isRefusal
        self.ownRefusal = ownRefusal
    }
}

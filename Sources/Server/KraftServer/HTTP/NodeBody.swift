import KraftBodies
import KraftMultiRaft

/// The validated body of a request that makes a node join, leave or drain: the node's id, and for a
/// join its addresses.
struct NodeBody: Equatable {
    var node: NodeID
    /// The address of its peer port.
    var address: String?
    /// The address of its HTTP port. Optional, because the node announces this address once it is
    /// connected.
    var http: String?

    static let addressSizeLimitBytes = 256

    init(_ body: [UInt8], needsAddress: Bool) throws(HTTPFault) {
        let request = try RosterRequest(body)
        (node, address, http) = (request.nodeId, request.addr, request.http)
        for case (let text?, let name) in [(address, "addr"), (http, "http")]
        where text.utf8.count > NodeBody.addressSizeLimitBytes || !NodeBody.isHostAndPort(text) {
            throw .badRequest("\(name): must be host:port with a port from 1")
        }
        if needsAddress, address == nil { throw .badRequest("addr: missing") }
    }

    private static func isHostAndPort(_ text: String) -> Bool {
        guard let colon = text.lastIndex(of: ":"), colon > text.startIndex,
            let port = UInt16(text[text.index(after: colon)...]), port > 0
        else { return false }
        let host = text[..<colon]
        // An IPv6 address needs brackets, or it isn't clear where its port begins.
        guard !host.contains(":") || (host.hasPrefix("[") && host.hasSuffix("]")) else {
            return false
        }
        return host.utf8.allSatisfy { (0x21...0x7E).contains($0) && $0 != UInt8(ascii: "/") }
    }
}

import KraftMultiRaft

/// The body of a leadership transfer: `{"to": node}`.
struct TransferBody {
    var to: NodeID

    init(_ body: [UInt8]) throws(HTTPFault) {
        guard let input = try JSONInput.object(body, known: ["to"])["to"] else {
            throw .badRequest("to: missing")
        }
        guard let id = input.node else { throw .badRequest("to: must be a node's id, from 1") }
        to = NodeID(id)
    }
}

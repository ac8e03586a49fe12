import KraftMultiRaft

/// The body of a leadership transfer: `{"to": node}`.
struct TransferBody {
    var to: NodeID

    init(_ body: [UInt8]) throws(HTTPFault) {
        // Released clients may send other fields, too.
        guard case .object(let fields) = try JSONInput(body) else {
            throw .badRequest("body: must be an object")
        }
        guard let input = fields["to"] else { throw .badRequest("to: missing") }
        guard let id = input.node else { throw .badRequest("to: must be a node's id, from 1") }
        to = NodeID(id)
    }
}

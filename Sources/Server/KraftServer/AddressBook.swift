import KraftMultiRaft
import Synchronization

/// Finds the addresses of the nodes' HTTP ports, for example to tell a client where a leader is.
///
/// Each peer announces its address when it connects (`NodeInfo`). The addresses aren't cached here,
/// because nodes may join, leave and move at any time.
final class AddressBook: Sendable {
    private let manager: KraftMultiRaft
    /// Empty until this node listens.
    private let ownAddress = Mutex("")

    init(manager: KraftMultiRaft) { self.manager = manager }

    var own: String {
        get { ownAddress.withLock { $0 } }
        set { ownAddress.withLock { $0 = newValue } }
    }

    /// The `host:port` of a node's HTTP port; nil if this node doesn't know it.
    func address(of node: NodeID) async -> String? {
        address(of: node, among: await manager.peers())
    }

    func address(of node: NodeID, among peers: [PeerStatus]) -> String? {
        node == manager.node
            ? own : peers.first { $0.node == node }.flatMap { NodeInfo($0.info).http }
    }

    /// The answer to an error, with the address of the leader that the error names.
    func fault(_ error: KraftError) async -> HTTPFault {
        guard let leader = error.leader, !leader.isNone else {
            return HTTPFault(error, address: { _ in nil })
        }
        let address = await address(of: leader)
        return HTTPFault(error, address: { _ in address })
    }
}

extension KraftServer {
    /// The `host:port` of the HTTP port; nil until it is open.
    package var address: String? { book.own.isEmpty ? nil : book.own }
}

import KraftMultiRaft
import Synchronization

/// The addresses of the nodes' HTTP ports. Nodes may join, leave and move at any time.
package final class AddressBook: Sendable {
    private let manager: KraftMultiRaft
    /// Empty until this node listens.
    private let ownAddress = Mutex("")

    init(manager: KraftMultiRaft) { self.manager = manager }

    package var own: String {
        get { ownAddress.withLock { $0 } }
        set { ownAddress.withLock { $0 = newValue } }
    }

    /// Nil if this node doesn't know it.
    package func address(of node: NodeID) async -> String? {
        if node == manager.node { return own }
        return AddressBook.address(of: node, among: await manager.peers())
    }

    package static func address(of node: NodeID, among peers: [PeerStatus]) -> String? {
        peers.first { $0.node == node }.flatMap { NodeInfo($0.info).http }
    }

    /// The answer to an error, with the address of the leader that the error names.
    package func fault(_ error: KraftError) async -> HTTPFault {
        guard let leader = error.leader, !leader.isNone else {
            return HTTPFault(error, address: { _ in nil })
        }
        let address = await address(of: leader)
        return HTTPFault(error, address: { _ in address })
    }
}

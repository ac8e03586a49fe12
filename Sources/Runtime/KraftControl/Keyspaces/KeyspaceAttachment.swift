import Synchronization

/// The state that a node keeps for a keyspace apart from routing: for backups, and for creating the
/// keyspace on demand.
///
/// The routing layer (`KraftCalls`) doesn't know this type, so its `HostedKeyspace` carries the
/// value untyped. The extension below casts it back.
package final class KeyspaceAttachment: Sendable {
    let backups: BackupService
    /// Tracks whether the groups exist yet. Set only for a keyspace whose groups are created at its
    /// first use.
    let dormancy: Dormancy?
    /// Whether the node has opened the keyspace by itself, for a `KeyspaceFamily`.
    let isMember: Bool
    /// Set if the keyspace had groups but no description when it was opened.
    let unverified: UnverifiedKeyspace?
    fileprivate let isOpened: Atomic<Bool> = Atomic(false)

    init(
        _ table: KeyspaceTable, dormancy: Dormancy? = nil, isMember: Bool = false,
        unverified: UnverifiedKeyspace? = nil
    ) {
        self.isMember = isMember
        backups = BackupService(table)
        (self.dormancy, self.unverified) = (dormancy, unverified)
    }
}

extension HostedKeyspace {
    private var attached: KeyspaceAttachment {
        guard let attached = attachment as? KeyspaceAttachment else {
            preconditionFailure("a node enters each keyspace with an attachment")
        }
        return attached
    }

    package var backups: BackupService { attached.backups }
    var dormancy: Dormancy? { attached.dormancy }
    /// False for Kraft's own keyspace, and for one that waits for its first use.
    var isListed: Bool { dormancy?.isInUse != false && table.name != Keyspaces.ownName }
    var isMember: Bool { attached.isMember }
    var unverified: UnverifiedKeyspace? { attached.unverified }

    /// Whether an opening has succeeded. A keyspace is registered before that.
    var isOpened: Bool { attached.isOpened.load(ordering: .acquiring) }
    func noteOpened() { attached.isOpened.store(true, ordering: .releasing) }
}

extension Keyspaces {
    /// The routing tables of the open keyspaces, by name. Leaves out Kraft's own keyspace, and
    /// on-demand keyspaces that aren't in use.
    package var tables: [KeyspaceTable] {
        hosts.filter(\.isListed).map(\.table)
    }
}

extension KraftClusterNode {
    /// Lets this node make room by evicting a keyspace's keys.
    package func startEvicting(_ table: KeyspaceTable) async {
        table.startEvicting()
        await host.announceEviction(from: table.name)
    }

    /// The service that executes this node's steps of a keyspace's backups. Nil unless the keyspace
    /// was opened with `keyspace`.
    package func backups(ofKeyspace name: String) -> BackupService? {
        keyspaces.host(named: name).flatMap { $0.namesItsGroups ? $0.backups : nil }
    }
}

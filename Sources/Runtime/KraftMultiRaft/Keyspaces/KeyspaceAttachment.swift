/// What a node keeps for a keyspace, beside what calls need.
struct KeyspaceAttachment: Sendable {
    let backups: BackupService
    /// Set for a keyspace whose groups begin when it is first used.
    let dormancy: Dormancy?

    init(_ table: KeyspaceTable, dormancy: Dormancy? = nil) {
        backups = BackupService(
            contains: { table.contains($0) }, firstPart: { table.firstPart(of: $0) })
        self.dormancy = dormancy
    }
}

extension HostedKeyspace {
    private var attached: KeyspaceAttachment {
        guard let attached = attachment as? KeyspaceAttachment else {
            preconditionFailure("a node enters each keyspace with an attachment")
        }
        return attached
    }

    var backups: BackupService { attached.backups }
    var dormancy: Dormancy? { attached.dormancy }
}

extension Keyspaces {
    /// By name, without Kraft's own and those that haven't begun.
    package var tables: [KeyspaceTable] {
        hosts.filter { $0.dormancy?.isInUse != false }.map(\.table).filter {
            $0.name != Keyspaces.ownName
        }
    }
}

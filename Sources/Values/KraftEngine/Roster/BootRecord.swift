import RaftCore

/// The log record that a node writes each time it starts. It begins a *boot epoch*, which lasts
/// until the next start.
///
/// The record identifies this start to peers, and tells the next start how long it must refuse to
/// vote so that leases stay safe. `BootEpochs` creates and interprets it.
struct BootRecord: Hashable, BinaryCodable {
    /// The random id of the node's data folder.
    var store: UInt64
    /// The sequence number of this boot epoch.
    var bootCount: UInt64
    /// For how long the node promises, with each beat that it receives, not to vote against the
    /// sender's leaders. The next boot epoch waits until that promise has expired.
    var leaseMilliseconds: UInt32
    /// The longest promise of earlier boot epochs, kept until one boot epoch has lasted that long.
    /// Several boot epochs may end before the promise expires.
    var earlierLeaseMilliseconds: UInt32
    /// The random number of this boot epoch, sent in the handshake.
    var boot: UInt64
    /// How the cluster began: its first nodes, and the settings that all nodes must share.
    var founding = Founding.unknown
    /// The record comes from a log that `LogMigration` has converted, and ends before the founding.
    private(set) var isEarly = false

    /// How long the next boot epoch must refuse to vote.
    var holdMilliseconds: UInt32 { max(leaseMilliseconds, earlierLeaseMilliseconds) }

    func encode(into writer: inout ByteWriter) {
        writer.write(store)
        writer.write(bootCount)
        writer.write(leaseMilliseconds)
        writer.write(earlierLeaseMilliseconds)
        writer.write(boot)
        founding.encode(into: &writer)
    }

    init(
        store: UInt64, bootCount: UInt64, leaseMilliseconds: UInt32,
        earlierLeaseMilliseconds: UInt32,
        boot: UInt64, founding: Founding = .unknown
    ) {
        self.store = store
        self.bootCount = bootCount
        self.leaseMilliseconds = leaseMilliseconds
        self.earlierLeaseMilliseconds = earlierLeaseMilliseconds
        self.boot = boot
        self.founding = founding
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        try self.init(from: &reader, isEarly: reader.remaining == BootRecord.earlySize)
    }

    /// The size of such a record.
    private static let earlySize = 32

    init(from reader: inout ByteReader, isEarly: Bool) throws(ByteReader.Malformed) {
        self.isEarly = isEarly
        store = try reader.read()
        bootCount = try reader.read()
        leaseMilliseconds = try reader.read()
        earlierLeaseMilliseconds = try reader.read()
        boot = try reader.read()
        if !isEarly { founding = try Founding(from: &reader) }
    }
}

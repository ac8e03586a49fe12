import RaftCore

/// Written at the start of each boot epoch of a node.
struct BootRecord: Hashable, BinaryCodable {
    var store: UInt64
    var bootCount: UInt64
    /// What this boot epoch promises with each beat. The next boot epoch waits until that promise
    /// has expired.
    var leaseMilliseconds: UInt32
    /// The longest promise of earlier boot epochs, kept until one boot epoch has lasted that long.
    /// Several boot epochs may end before the promise expires.
    var earlierLeaseMilliseconds: UInt32
    /// The random number of this boot epoch, sent in the handshake.
    var boot: UInt64
    var founding = Founding.unknown
    /// The record was read from a log of format 2, where it ends before the founding.
    private(set) var isEarly = false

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

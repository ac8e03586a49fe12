import RaftCore

/// Rolling upgrades: agrees with the other nodes on the `FormatVersion` of all bytes on disk and on
/// the wire. The format rises in two steps, so that no program ever gets bytes that it can't read,
/// from a peer or from its own folder.
///
/// 1. A node that is connected to all others, and finds that they all read a newer format, marks
///    its data folder with it. Older programs refuse that folder. Until then the node can go back.
/// 2. A node that has heard that all folders are marked uses the format, and tells the others. From
///    then on it refuses nodes that can't read it.
///
/// No node runs in a format below `FormatVersion.oldest`, because `Engine.init` raises an older folder.
/// A new cluster begins in the newest format. A node that joins a cluster, or has lost its folder,
/// begins in the oldest, and learns from its peers which one the cluster uses.
extension Engine {
    /// The format that the cluster uses, as far as this node knows. A kind of entry, record or part
    /// that is newer must not be written: see `require`.
    package var format: FormatVersion { formats.inUse }

    /// The nodes that keep the cluster from using `format`, ascending: they run an older version,
    /// or haven't been reached since this node started. Empty if it is used.
    package func nodes(lagging format: FormatVersion) -> [NodeID] {
        guard formats.inUse < format else { return [] }
        let unmarked = links.peers.indices.filter { !links.roster[$0].hasLeft }.map {
            links.peers[$0]
        }
        .filter { $0.report.folderFormat < format }
        // No node marks its folder before it is connected to all others.
        let old = unmarked.filter { !$0.reads(format) }
        guard old.isEmpty else { return old.map(\.node).sorted() }
        let own = log.folderFormat < format ? [configuration.node] : []
        return (own + unmarked.map(\.node)).sorted()
    }

    /// Throws `conflict`, and names the nodes that lag, unless the cluster uses `format` or a later
    /// one.
    ///
    /// - Parameter feature: What needs the format, as the subject of a sentence.
    package func require(_ format: FormatVersion, for feature: String) throws(KraftError) {
        guard formats.inUse < format else { return }
        let nodes = nodes(lagging: format).map { "node \($0)" }.joined(separator: ", ")
        throw KraftError(
            .conflict,
            "\(feature) needs format \(format), but the cluster uses format \(formats.inUse)"
                + (nodes.isEmpty ? "" : "; not upgraded or not reached: \(nodes)"))
    }

    // MARK: Rising

    /// Takes the next step if it is due. Called in each turn until the newest format is used.
    mutating func raiseFormat() {
        var (readable, marked) = (formats.newest, log.folderFormat)
        var isAlone = true
        for index in links.peers.indices where !links.roster[index].hasLeft {
            isAlone = false
            let report = links.peers[index].report
            // A node that is away may come back with an older program. One that hasn't told its
            // formats hasn't sent its roster either, which may name further nodes.
            let newest =
                links.peers[index].isReady && report.hasToldFormats ? report.newestFormat : nil
            readable = min(readable, newest ?? report.folderFormat)
            marked = min(marked, report.folderFormat)
        }
        // A node without peers and groups may be about to join a cluster with an older format.
        guard !links.roster.hasLeft, !isAlone || groups.liveCount > 0 else { return }
        if readable > log.folderFormat, !mayGoBack { log.mark(readable) }
        use(marked)
    }

    /// Keeps this node's folder in its format, for the earlier program, until `releaseFormat`.
    ///
    /// - Parameter keyspace: One whose stored state the program may yet turn out not to fit.
    package mutating func holdFormat(for keyspace: String) { formats.holders.insert(keyspace) }

    package mutating func releaseFormat(for keyspace: String) { formats.holders.remove(keyspace) }

    /// Whether the opening of a keyspace may still refuse the program. A program need not open all that its
    /// folder has, so the wait for that is bounded.
    private var mayGoBack: Bool {
        mutating get {
            guard formats.holders.isEmpty else { return true }
            let end: Instant = formats.openingsEnd ?? turnTime + Formats.openingTime
            formats.openingsEnd = end
            return turnTime < end && groups.hasUnopened
        }
    }

    /// Lets a new cluster begin in the format that this node's folder is marked with, without waiting
    /// for the other founders. Does nothing if there is a sign that the cluster exists already.
    package mutating func foundCluster() {
        guard !hasBegun, !isForgetful, ownRefusal == nil, !links.roster.isSuccessor else { return }
        use(min(log.folderFormat, formats.newest))
    }

    /// This record precedes everything of its format in the log. So a crash can't lose the record and
    /// keep data in that format.
    mutating func recordFormat() {
        var lists = NodeLists()
        lists.format = format
        _ = writeRecord(.nodeLists, lists)
    }

    private mutating func use(_ format: FormatVersion) {
        guard formats.inUse < format else { return }
        formats.inUse = format
        recordFormat()
        effects.notices.append(.formatRaised(format))
        for index in links.peers.indices
        where links.peers[index].isReady && !links.peers[index].reads(format) {
            dropLink(index, now: turnTime)
        }
        tellFormats()
    }

    // MARK: Telling

    /// Why this node can't talk to a peer that uses `format` yet; nil if it can. This node has
    /// missed step 1, because it wasn't in the cluster then, so it starts to mark its folder here.
    mutating func rejection(toFormat format: FormatVersion) -> String? {
        guard log.folderFormat < format else { return nil }
        log.mark(min(format, formats.newest))
        return "node \(configuration.node) is marking its data folder for format \(format)"
    }

    /// The handshake with a peer is complete.
    mutating func formatsHeard(in hello: Hello, from index: Int) {
        tellFormats(to: index)
        use(hello.formats.lowerBound)
    }

    mutating func onFormats(_ index: Int, _ told: NodeMessage.Formats, now: Instant) {
        guard rejection(toFormat: told.inUse) == nil else { return dropLink(index, now: now) }
        links.peers[index].report.folderFormat = told.folder
        links.peers[index].report.hasToldFormats = true
        use(told.inUse)
    }

    /// Tells all connected peers the format of this node's folder, and the format in use.
    mutating func tellFormats() {
        for index in links.peers.indices where links.peers[index].isReady { tellFormats(to: index) }
    }

    private mutating func tellFormats(to index: Int) {
        var writer = ByteWriter()
        writer.write(MessageTag.formats.rawValue)
        writer.write(log.folderFormat.rawValue)
        writer.write(formats.inUse.rawValue)
        send(writer, to: index)
    }
}

/// The formats that a node works with. `inUse <= newest`.
struct Formats {
    /// The newest one that its program reads.
    let newest: FormatVersion
    /// The one that its cluster uses. It never falls.
    fileprivate(set) var inUse: FormatVersion
    /// Marking the folder takes space for a segment. If there was none, this is when to try again.
    var nextMarking = Instant.zero
    /// See `Engine.holdFormat`.
    var holders: Set<String> = []  // ordered: only tested for members
    /// How long a folder stays unmarked for stored groups that the program hasn't opened.
    static var openingTime: Nanoseconds { .seconds(10) }
    var openingsEnd: Instant?

    init(newest: FormatVersion, inUse: FormatVersion) {
        (self.newest, self.inUse) = (newest, inUse)
    }

    var isRising: Bool { inUse < newest }
    /// A peer must work with one of these.
    var accepted: ClosedRange<FormatVersion> { inUse...newest }
}

extension Peer {
    /// Whether the peer is connected, and its program reads this format. Only then may it be sent a
    /// kind of message that came with the format.
    func reads(_ format: FormatVersion) -> Bool {
        isReady && report.newestFormat.map { $0 >= format } ?? false
    }
}

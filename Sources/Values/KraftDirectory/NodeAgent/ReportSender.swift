import KraftRouting

/// Tells the directory's leader about this node's replicas, without listing all of them in each report.
///
/// A session begins with the whole `Inventory`. After that, a report has only the entries that have
/// changed. The leader answers each report with a receipt, which names the session and brings the changes
/// of the directory's table. Session 0 means that there is none, so the next report begins one.
/// The inventory must not change between a report and its receipt.
struct ReportSender: Sendable {
    private(set) var inventory = Inventory()
    /// The names whose entries aren't acknowledged, oldest first.
    private var queue: [GroupName] = []
    private var queued = NameSet()
    /// How many names at the front of `queue` were there when the session began.
    private var initialCount: Int = 0
    private var sequence: UInt64 = 0
    /// The last receipt. The table's changes may take several receipts, so its `piece` collects all
    /// their bytes so far.
    private var receipt = ReportReceipt()
    private var isAnswered: Bool = true

    /// Whether the next report should follow at once.
    var hasMore: Bool {
        isAnswered && (receipt.session == 0 || !queue.isEmpty || !receipt.piece.isEmpty)
    }

    mutating func change(_ name: GroupName, _ body: (inout Inventory.Entry) -> Void) {
        let old: Inventory.Entry = inventory[name]
        var new: Inventory.Entry = old
        body(&new)
        guard new != old else { return }
        inventory.put(new)
        guard receipt.session != 0, !queued.contains(name) else { return }
        queued.put(name)
        queue.append(name)
        // While no leader answers, the names of groups that are gone would pile up.
        if queue.count > inventory.held.count + inventory.served.count + ChangeReport.entryLimit {
            receipt = ReportReceipt()
        }
    }

    mutating func report(_ head: NodeReport) -> ChangeReport {
        if receipt.session == 0 {
            queued = inventory.held
            queued.insert(inventory.served)
            queue = Array(queued)
            initialCount = queue.count
        }
        sequence += 1
        isAnswered = false
        return ChangeReport(
            session: receipt.session, sequence: sequence,
            isComplete: initialCount <= ChangeReport.entryLimit,
            hintCursor: receipt.hintCursor, receivedBytes: receipt.piece.count,
            entries: queue.prefix(ChangeReport.entryLimit).map { inventory[$0] }, head: head)
    }

    /// Takes the receipt for the last report. Returns the table's encoded changes once they are complete,
    /// and whether they were taken after that report.
    mutating func acknowledge(_ next: ReportReceipt) -> (changes: [UInt8], isCurrent: Bool)? {
        let earlier: [UInt8] = receipt.piece
        receipt = next
        isAnswered = true
        guard next.session != 0 else { return nil }
        let count: Int = min(queue.count, ChangeReport.entryLimit)
        for name in queue.prefix(count) { queued.remove(name) }
        queue.removeFirst(count)
        initialCount = max(0, initialCount - count)
        receipt.piece = next.isLastPiece ? [] : earlier + next.piece
        return next.isLastPiece ? (earlier + next.piece, earlier.isEmpty) : nil
    }
}

/// The `ReadStep` of a closure in format 7, which logs and locks may still have.
///
/// It locks its key exclusively. Its kind is 0, or 1 if the closure's query follows as a blob. A
/// group repeated that query and voted with the answer. A vote went only into the reply to `prepare`,
/// which nothing stores, so a replay takes the locks and skips the query.
enum OldReadStep {
    private static let kindWithQuery: UInt8 = 1

    /// Reads a step up to its footprint, if its kind is no `ReadStep.Lock`.
    static func lock(ofKind kind: UInt8, _ reader: inout ByteReader) throws(ByteReader.Malformed)
        -> ReadStep.Lock
    {
        guard kind == kindWithQuery else { throw ByteReader.Malformed() }
        _ = try reader.readBlob()
        return .exclusive
    }
}

extension TransactionCommand {
    /// Whether this is a `prepare` with an `OldReadStep`. Its coordinator would wait for votes that no
    /// group gives, so a node doesn't propose it.
    package var hasOldReads: Bool {
        guard case .prepare(_, let share) = self, share.hasReads else { return false }
        return share.steps.contains { $0.isRead && $0.lock == .exclusive }
    }
}

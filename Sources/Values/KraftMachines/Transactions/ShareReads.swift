import KraftRouting

/// What a closure has read in one group.
///
/// A closure reads without locks, so what it has seen may be stale. The group locks those keys, and the coordinator's
/// `ReadCheck` then reads them again.
struct ShareReads {
    /// How many `ReadStep`s the share has.
    private let stepCount: Int
    /// The keys that get a shared lock.
    let keys: KeySet

    init(_ share: Transaction) {
        let steps: [(key: KeyBytes, read: ReadStep)] = share.steps.compactMap { step in
            ReadStep(step).map { (step.key, $0) }
        }
        stepCount = steps.count
        keys = KeySet(
            steps.flatMap { key, read in
                KeySet(encoded: read.footprint).intervals
                    + (read.lock == .shared ? [KeyInterval(key: key.bytes)] : [])
            })
    }

    /// A reply for each step. All are empty but the last, which has the refusal of the commands, if any.
    func replies(endingIn refusal: [UInt8]) -> [[UInt8]] {
        Array(repeating: [], count: max(stepCount - 1, 0)) + [refusal]
    }
}

extension TransactionReply {
    /// What the reply to a share with reads says about its commands; nil if they may be tried again.
    func outcomeOfCommands(count: Int) -> (replies: [[UInt8]], refusal: [UInt8])? {
        switch self {
        case .done(let replies): (replies, [])
        case .refused, .tooLarge, .otherRecord: (Array(repeating: [], count: count), storedBytes)
        default: nil
        }
    }
}

extension KeySet: BinaryCodable {
    /// Malformed bytes give no keys. A client has sent them, so their order isn't trusted.
    package init(encoded: [UInt8]) {
        let decoded: KeySet? =
            encoded.isEmpty ? nil : ByteReader.value(KeySet.self, of: encoded, as: .command)
        self.init(decoded?.intervals.filter { !$0.isEmpty } ?? [])
    }
}

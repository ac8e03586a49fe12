/// A state machine of Kraft's own. It has abilities that programs don't get, and each has a default.
///
/// Kraft checks a program's code while it runs: whether a replay gives the same state (its *fingerprint*), and which
/// keys a command uses (`KeyAudit`). Its own machines are known to keep those rules, and get neither check.
package protocol BuiltInStateMachine: StateMachine {
    /// False if nobody follows the machine's changes. The node keeps the latest changes of all groups in one
    /// bounded buffer, where they would only push others out.
    static var hasFeed: Bool { get }

    /// True lets another thread split a copy of a large state, so that the loop goes on. Copies must then be
    /// cheap and independent.
    static var dividesAsCopy: Bool { get }

    /// Whether an encoded command names a time of the wall clocks. The leader then
    /// makes sure that the command is applied with `ApplyContext.keepsNamedTimes`.
    static func namesTime(command bytes: UnsafeRawBufferPointer) -> Bool

    /// Throws unless a transaction's commands fit limits that span several keys. The commands can't check
    /// those, because they run on a copy of their own keys. Only `PlainKeyStorage` calls this.
    ///
    /// - Parameter preparedSizes: Returns the size of each change that prepared transactions will make to
    ///   keys with a prefix. Nothing can refuse those changes any more.
    func checkLimits(
        of share: Transaction, at time: GroupTime, preparedSizes: (_ prefix: [UInt8]) -> [Int]
    ) throws(TransactionReply)

    /// Whether each key begins with the name by which clients know the thing, such as a queue. If not, a
    /// token with prefixes gets nothing of the machine through the client port.
    static var hasClientKeys: Bool { get }

    /// The range of keys that an encoded query lists, which the client's token must allow. Nil for other queries.
    static func listedKeys(ofQuery bytes: [UInt8]) -> KeyInterval?

    /// Whether `longPollMark` means something. Otherwise each entry wakes the long polls.
    static var hasLongPollMark: Bool { get }

    /// Changes whenever a long poll could end. While it stays the same, entries wake no long poll.
    var longPollMark: UInt64 { get }

    /// Skips all ids that any copy of this state can have given out by this time. A machine bounds its ids by
    /// its group's clock for that.
    ///
    /// Restoring a backup or recovering from a lost quorum sets a counter of ids back, such as that of a
    /// queue's jobs. Clients still have the later ids, so the machine would give those out twice.
    mutating func skipIdentifiers(upTo time: GroupTime)
}

extension BuiltInStateMachine {
    package static var hasFeed: Bool { true }
    package static var dividesAsCopy: Bool { false }
    package static func namesTime(command bytes: UnsafeRawBufferPointer) -> Bool { false }
    package func checkLimits(
        of share: Transaction, at time: GroupTime, preparedSizes: (_ prefix: [UInt8]) -> [Int]
    ) throws(TransactionReply) {}
    package static var hasClientKeys: Bool { false }
    package static func listedKeys(ofQuery bytes: [UInt8]) -> KeyInterval? { nil }
    package static var hasLongPollMark: Bool { false }
    package var longPollMark: UInt64 { 0 }
    package mutating func skipIdentifiers(upTo time: GroupTime) {}
}

extension StateMachine {
    /// Calls `skipIdentifiers(upTo:)`. Does nothing unless the machine is Kraft's own.
    package mutating func skipAnyIdentifiers(upTo time: GroupTime) {
        // These functions only give the type a name, which `recast` needs. A machine has at most one of the two.
        func forward<Wrapper: MachineWrapper>(_ type: Wrapper.Type) {
            recast(as: type) { $0.skipIdentifiers(upTo: time) }
        }
        func skip<BuiltIn: BuiltInStateMachine>(_ type: BuiltIn.Type) {
            recast(as: type) { $0.skipIdentifiers(upTo: time) }
        }
        if let wrapper = Self.traits.wrapper { forward(wrapper) }
        if let builtIn = Self.traits.builtIn { skip(builtIn) }
    }
}

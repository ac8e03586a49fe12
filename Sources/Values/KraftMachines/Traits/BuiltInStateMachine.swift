/// A state machine of Kraft's own. It has abilities that programs don't get, and each has a default.
///
/// What these machines do with an entry belongs to the format. So they need no fingerprint and no `KeyAudit`.
package protocol BuiltInStateMachine: StateMachine {
    /// False keeps a machine's records out of the node's journals, where they would push others out.
    static var hasFeed: Bool { get }

    /// True if copies of the machine are cheap and independent, although it has no `Records`.
    static var dividesAsCopy: Bool { get }

    /// Whether nodes of format 5 can't read this state.
    var needsFormat6: Bool { get }

    /// Whether an encoded command may get into the log only from format 6 on.
    static func needsFormat6(command bytes: [UInt8]) -> Bool

    /// The keys that an encoded query lists, for the check of access. Nil if it lists none.
    static func listedKeys(ofQuery bytes: [UInt8]) -> KeyInterval?

    /// Whether `longPollMark` means something. Otherwise each entry wakes the long polls.
    static var hasLongPollMark: Bool { get }

    /// Changes whenever a long poll could end. While it stays the same, entries wake no long poll.
    var longPollMark: UInt64 { get }

    /// Skips all ids that any copy of this state can have given out by this time.
    ///
    /// Restoring a backup or recovering from a lost quorum sets a counter of ids back, such as that of a
    /// queue's jobs. Clients still have the later ids, so the machine would give those out twice.
    mutating func skipIdentifiers(upTo time: GroupTime)
}

extension BuiltInStateMachine {
    package static var hasFeed: Bool { true }
    package static var dividesAsCopy: Bool { false }
    package var needsFormat6: Bool { false }
    package static func needsFormat6(command bytes: [UInt8]) -> Bool { false }
    package static func listedKeys(ofQuery bytes: [UInt8]) -> KeyInterval? { nil }
    package static var hasLongPollMark: Bool { false }
    package var longPollMark: UInt64 { 0 }
    package mutating func skipIdentifiers(upTo time: GroupTime) {}
}

extension StateMachine {
    /// Calls `skipIdentifiers(upTo:)`. Does nothing unless the machine is Kraft's own.
    package mutating func skipAnyIdentifiers(upTo time: GroupTime) {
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

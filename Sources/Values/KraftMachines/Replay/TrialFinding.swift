/// What a *trial* has found: it runs commands twice from the same state, without an effect, and compares
/// the results. See docs/decisions/0094-trials-of-commands.md.
package struct TrialFinding: Sendable {
    package enum Difference: Sendable { case reply, writes }

    /// The position of the first command whose two runs differ.
    package let position: Int
    package let difference: Difference

    package init(at position: Int, _ difference: Difference) {
        (self.position, self.difference) = (position, difference)
    }

    /// Names no key and no value, because a node gives this reason to all callers.
    ///
    /// - Parameter command: The kind of command, in words.
    package func reason(naming command: String) -> String {
        "commands of the kind \(command) aren't deterministic: one has run twice on the same state, and "
            + (difference == .reply ? "replied" : "written")
            + " different values. In apply, replace "
            + "UUID() by context.makeID(), random numbers by context.random(in:) and Date() by context.time, "
            + "and sort a Set or Dictionary before a loop. See docs/guides/keyspaces.md#ids-and-random-numbers"
    }

    /// Makes a further run. Swift orders a hash table by its address, so a table that the command creates
    /// must not get the memory that it has had before.
    package static func inOtherMemory<Value>(_ run: () throws -> Value) rethrows -> Value {
        let blocks: [UnsafeMutableRawPointer] = stride(from: 64, through: 1_024, by: 16).map {
            .allocate(byteCount: $0, alignment: 8)
        }
        defer { for block in blocks { block.deallocate() } }
        return try run()
    }
}

extension BinaryCodable {
    /// Whether two encodings stand for the same value, although sets, dictionaries or JSON may have another order.
    package static func isSameValue(_ first: [UInt8], _ second: [UInt8]) -> Bool {
        func fingerprint(of bytes: [UInt8]) -> Fingerprint? {
            guard let value = restored(from: bytes) else { return nil }
            var fingerprint = Fingerprint()
            fingerprint.add(command: value)
            return fingerprint
        }
        guard first != second, let one = fingerprint(of: first), let other = fingerprint(of: second)
        else { return true }
        return one == other
    }
}

extension KeyedStateMachine {
    /// The kind of a command in words, such as `Command.pay of Accounts`.
    package static func words(for command: Command) -> String {
        let mirror = Mirror(reflecting: command)
        let label: String =
            mirror.displayStyle == .enum ? ".\(mirror.children.first?.label ?? "\(command)")" : ""
        return "\(Command.self)\(label) of \(typeName)"
    }
}

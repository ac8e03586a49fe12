/// What a node tells the author of a machine without a partition key about one call with a key. Such a call
/// may work for a long time, and fail only after a split. This is no part of the replicated state.
package enum KeyUse: Equatable, Sendable {
    /// The call with this key has used a second key or a range, and its group had them all.
    case severalKeys(key: [UInt8])
    /// The call was refused for this reason, because other groups own some of its keys.
    case refusal(String)
    /// The call with this key was answered, and may have missed records of other groups.
    case partialScan(key: [UInt8])

    /// Any thread that runs a call passes on what it has found.
    package typealias Observer = @Sendable (KeyUse) -> Void

    /// Of several uses, the one with the highest severity is reported. It is at least 1.
    package var severity: Int {
        switch self {
        case .severalKeys: 1
        case .refusal: 2
        case .partialScan: 3
        }
    }
}

extension KeyRule {
    /// Nil if there is nothing to tell, or if the run must wait and is repeated.
    func keyUse(in footprint: Footprint, of caller: Caller, after verdict: Verdict) -> KeyUse? {
        guard let key = caller.key, let owned, owned.canLookUpKeys, !partitionKey.isDeclared,
            footprint.unreadableKey == nil
        else { return nil }
        switch verdict {
        case .waits: return nil
        case .refused(let reason): return .refusal(reason)
        case .allowed:
            if mayMissRecords(footprint, of: caller, in: owned) { return .partialScan(key: key) }
            return footprint.reaches(beyond: key) ? .severalKeys(key: key) : nil
        }
    }
}

extension Footprint {
    /// Whether the call itself has touched anything but this key. What `nextDeadline` looks at doesn't count.
    fileprivate func reaches(beyond ownKey: [UInt8]) -> Bool {
        guard ranges.isEmpty, !hasCounted else { return true }
        return keys.contains { named in
            named.key != ownKey
                && !keys.contains { $0.use.contains(.probed) && $0.key == named.key }
        }
    }
}

/// Gives a tag the fingerprint of what is sent under it.
extension SessionTag {
    /// This tag with a fingerprint that also covers what `add` adds.
    package func covering(_ add: (inout Fingerprint) -> Void) -> SessionTag {
        var hash = Fingerprint()
        hash.add(number: UInt64(fingerprint))
        add(&hash)
        var tag: SessionTag = self
        tag.fingerprint = max(1, UInt32(truncatingIfNeeded: hash.value))
        return tag
    }

    /// This tag with a fingerprint that also covers the conditions and steps of a transaction.
    func covering(_ transaction: Transaction) -> SessionTag {
        covering { hash in
            hash.add(number: UInt64(transaction.conditions.count))
            for condition in transaction.conditions {
                hash.add(bytes: condition.key.bytes)
                hash.add(number: condition.version.rawValue)
            }
            for step in transaction.steps {
                hash.add(bytes: step.key.bytes)
                hash.add(bytes: step.command)
            }
        }
    }
}

extension GroupCall.Session {
    /// This session, with the fingerprint of an encoded command if the caller has chosen the number.
    @inline(__always)
    func covering(_ command: [UInt8]) -> GroupCall.Session {
        guard case .given(let tag) = self else { return self }
        return .given(tag.covering { $0.add(bytes: command) })
    }
}

import KraftKeyValue
import KraftMultiRaft

// Checks a cache's arguments, and turns the store's refusals into errors.

extension KeyBytes {
    init(checking key: String) throws(KraftError) {
        guard let bytes = KeyBytes(Array(key.utf8)) else {
            throw KraftError(
                .badRequest, "key: 1 to \(KeyBytes.sizeLimitBytes) bytes, not \(key.utf8.count)")
        }
        self = bytes
    }

    fileprivate var quoted: String { "'\(String(decoding: bytes.prefix(128), as: UTF8.self))'" }
}

extension KeyValueStore.Expiry {
    private static let longest = Duration.seconds(100 * 365 * 86_400)

    init(_ ttl: Duration?) throws(KraftError) {
        guard let ttl else {
            self = .never
            return
        }
        guard (.milliseconds(1)...KeyValueStore.Expiry.longest).contains(ttl) else {
            throw KraftError(.badRequest, "ttl: from a millisecond to 100 years, not \(ttl)")
        }
        self = .after(milliseconds: ttl.wholeMilliseconds)
    }
}

extension KeyValueStore.Command {
    /// Throws `tooLarge` for a value that the store would refuse, so that it never enters a log.
    func checkSize() throws(KraftError) {
        guard case .put(let key, let value, _, _) = self,
            value.count > KeyValueStore.valueSizeLimitBytes,
            let refusal = KeyValueStore.Reply.tooLarge.refusal(of: key)
        else { return }
        throw refusal
    }
}

extension KeyValueStore.Reply {
    /// Why the store has changed nothing; nil if the command has taken effect.
    func refusal(of key: KeyBytes) -> KraftError? {
        switch self {
        case .conflict(.version(.zero)): KraftError(.conflict, "\(key.quoted) has no value")
        case .conflict(.version(let actual)):
            KraftError(.conflict, "\(key.quoted) has a value, of version \(actual)")
        case .conflict(.notANumber):
            KraftError(.conflict, "the value of \(key.quoted) is no number")
        case .conflict(.overflow): KraftError(.conflict, "the sum for \(key.quoted) overflows")
        case .tooLarge:
            KraftError(
                .tooLarge,
                "the value of \(key.quoted) has over \(KeyValueStore.valueSizeLimitBytes) bytes")
        case .locked: KraftError(.unavailable, "a transaction has locked \(key.quoted)")
        case .written, .deleted, .expirySet, .appended, .incremented: nil
        }
    }
}

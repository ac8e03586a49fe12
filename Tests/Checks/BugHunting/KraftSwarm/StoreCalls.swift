import KraftCalls
import KraftKeyValue
import KraftKeyValueCalls

extension LoopKeyspace {
    /// Reads a key of the store. One that is missing has an empty value and the version 0.
    func get(_ key: KeyBytes) async throws(KraftError) -> (value: [UInt8], version: LogIndex) {
        let query = (route: router.route(key.bytes), query: [StoreQuery.get.rawValue] + key.bytes)
        let reply = try await read([query], .linearizable, timeout: .seconds(1))[0]
        guard
            case .value(let value, let version) = reply.withUnsafeBytes(
                KeyValueStore.Answer.init(get:))
        else { return ([], .zero) }
        return (value, version)
    }
}

extension KeyValueStore {
    /// Empty if the key isn't here.
    func value(of key: Key) -> [UInt8] {
        if case .value(let value, _) = answer(.get(key)) { value } else { [] }
    }

    func bookings(of account: Key) -> [UInt64] {
        value(of: account).withUnsafeBytes { Bank.bookings(in: $0) }
    }
}

extension Transaction {
    /// Adds a step that reads a key of the store.
    mutating func read(_ key: KeyBytes) {
        var edits = EditWriter()
        key.bytes.withUnsafeBytes { edits.add(.read, key: $0) }
        add(edits, on: key)
    }
}

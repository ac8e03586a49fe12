import KraftRedis

/// Commands for a node's Redis port, as the bytes that are sent at once. All keys are a number behind
/// the same prefix.
package struct RedisBatch: Sendable {
    package let prefix: String
    package private(set) var count = 0
    private var writer = RedisWriter()

    package init(prefix: String) { self.prefix = prefix }

    package var bytes: [UInt8] { writer.bytes }

    package mutating func add(_ command: String, key: Int, value: Int? = nil) {
        count += 1
        writer.array(value == nil ? 2 : 3)
        writer.bulk(command)
        writer.bulk(prefix + String(key))
        if let value { writer.bulk(String(value)) }
    }

    package mutating func set(_ key: Int, to text: String) {
        count += 1
        writer.array(3)
        writer.bulk("SET")
        writer.bulk(prefix + String(key))
        writer.bulk(text)
    }

    /// Keeps the memory for the next commands.
    package mutating func removeAll() {
        writer.bytes.removeAll(keepingCapacity: true)
        count = 0
    }
}

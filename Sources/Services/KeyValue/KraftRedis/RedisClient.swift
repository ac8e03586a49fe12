/// One connection, as `CLIENT INFO` and `CLIENT LIST` show it.
package struct RedisClient: Sendable {
    /// The user of a connection that has shown no token.
    package static let defaultUser: String = "default"

    // The port knows these.
    package var id: Int64
    package var address: String = ""
    package var localEnd: (address: String, descriptor: Int32) = ("", -1)
    /// The name of the connection's token.
    package var user: String = RedisClient.defaultUser
    package var ageSeconds: UInt64 = 0
    package var idleSeconds: UInt64 = 0

    // The connection's stream knows these.
    var name: String = ""
    var database: Int = 0
    var version: Int = 2
    var allowsLocalReads: Bool = false
    /// How many commands are queued. Nil outside of `MULTI`.
    var queuedCount: Int?
    /// The command in progress. It is known only for the connection that asks.
    var command: String = "NULL"

    package init(id: Int64) { self.id = id }

    var line: String {
        let flags: String = (queuedCount == nil ? "" : "x") + (allowsLocalReads ? "r" : "")
        // A program's own tokens may have any name, and spaces separate the fields.
        let user: [UInt8] = user.utf8.map { (33...126).contains($0) ? $0 : UInt8(ascii: "?") }
        // Clients parse this, so it has the fields of `RedisSession.version` in their order. The sizes
        // of buffers aren't measured.
        return """
            id=\(id) addr=\(address) laddr=\(localEnd.address) fd=\(localEnd.descriptor) \
            name=\(name) age=\(ageSeconds) idle=\(idleSeconds) \
            flags=\(flags.isEmpty ? "N" : flags) db=\(database) sub=0 psub=0 ssub=0 \
            multi=\(queuedCount ?? -1) qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 \
            obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=\(command) \
            user=\(String(decoding: user, as: UTF8.self)) redir=-1 resp=\(version)\n
            """
    }

    /// The clients that the options of `CLIENT LIST` select, in the order in which they connected.
    static func select(
        _ reader: borrowing RedisReader, from clients: [RedisClient]
    ) throws(RedisProblem) -> [RedisClient] {
        let clients: [RedisClient] = clients.sorted { $0.id < $1.id }
        guard reader.count > 2 else { return clients }
        switch (reader.word(2), reader.count) {
        case ("type", 4):
            let type: String = reader.word(3)
            guard ["normal", "master", "replica", "slave", "pubsub"].contains(type) else {
                throw RedisProblem("ERR Unknown client type '\(type)'")
            }
            return type == "normal" ? clients : []
        case ("id", 4...):
            var ids: Set<Int64> = []  // ordered: only looked up
            for index in 3..<reader.count {
                guard let id = reader.withArgument(index, RedisNumber.parse) else {
                    throw RedisProblem("ERR Invalid client ID")
                }
                ids.insert(id)
            }
            return clients.filter { ids.contains($0.id) }
        default: throw .syntax
        }
    }
}

import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft

/// The completion handler for one call of a connection's current run. It passes the result to the
/// connection. Loop-confined, and reused for later runs.
final class RedisJob: MachineRead<KeyValueStore>, @unchecked Sendable {
    /// The port keeps a connection until its run has ended.
    private unowned let connection: RedisConnection
    private let number: Int
    /// Whether the local replica has answered the call directly, so that there is no reply to
    /// decode.
    @exclusivity(unchecked) private var isAnswered = false

    init(_ connection: RedisConnection, number: Int) {
        (self.connection, self.number) = (connection, number)
    }

    override func read(_ store: borrowing KeyValueStore, at now: GroupTime) -> Bool {
        isAnswered = !needsLeader && connection.read(number, from: store, at: now)
        return isAnswered
    }

    override func encodedQuery() -> [UInt8] {
        [StoreQuery.reads.rawValue] + connection.payload(of: number)
    }

    override func succeeded(_ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        let wasAnswered = isAnswered
        isAnswered = false
        connection.ended(number, reply: wasAnswered ? nil : reply)
    }

    override func failed(_ error: KraftError) { connection.ended(number, error) }
}

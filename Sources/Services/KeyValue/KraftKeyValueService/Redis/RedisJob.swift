import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft

/// The completion handler for one call of a `RedisConnection`. A call is a proposal or a read that
/// carries a batch of the client's commands to one Raft group. The job passes the result to the
/// connection. If a replica is on this node, `read` lets the connection read its store directly.
///
/// A job is confined to the node's event loop, and is reused for the connection's later batches.
final class RedisJob: MachineRead<KeyValueStore>, @unchecked Sendable {
    /// The port keeps a connection until all its calls have ended.
    private unowned let connection: RedisConnection
    private let number: Int
    /// Whether the local replica has answered the call directly, so that there is no reply to
    /// decode.
    @exclusivity(unchecked) private var isAnswered = false

    init(_ connection: RedisConnection, number: Int) {
        (self.connection, self.number) = (connection, number)
        super.init()
        trace.describeRequest = { [unowned connection] in connection.commandName }
    }

    override func read(_ store: borrowing KeyValueStore, at now: GroupTime) -> Bool {
        attempt.readCount = connection.commandCount(of: number)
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

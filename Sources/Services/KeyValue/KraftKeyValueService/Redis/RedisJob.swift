import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft

/// One of the calls of a connection's current run. Loop-confined, and used again for later runs.
final class RedisJob: MachineRead<KeyValueStore>, @unchecked Sendable {
    /// The port keeps a connection until its run has ended.
    private unowned let connection: RedisConnection
    private let number: Int
    /// The replica on this node has answered, and there is no reply to be read.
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

import KraftMultiRaft
import Synchronization

/// Lets the tasks that want the same key's value at the same time share one computation.
///
/// The computation runs in a task of its own, so that it survives the cancellation of the task that
/// began it. It is cancelled when nobody waits for it any more. So there are never more
/// computations than waiting tasks.
final class SingleFlight: Sendable {
    /// Tasks share a computation only if they agree in all of this.
    struct Key: Hashable, Sendable {
        /// The key's bytes, because different keys may be equal as strings.
        let bytes: [UInt8]
        /// The token of the key's claim, which differs after a deletion.
        let token: LogIndex
        /// The type of the value.
        let type: ObjectIdentifier
    }

    private typealias Waiter = AsyncThrowingStream<[UInt8], any Error>.Continuation

    private struct Flight {
        let number: UInt64
        let task: Task<Void, Never>
        var waiters: [UInt64: Waiter]
    }

    private struct State {
        var flights: [Key: Flight] = [:]
        var lastNumber: UInt64 = 0
    }

    private let state = Mutex(State())

    /// Returns the result of the key's running computation, or begins `compute`.
    func result(for key: Key, _ compute: @escaping @Sendable () async throws -> [UInt8])
        async throws -> [UInt8]
    {
        let (results, waiter) = AsyncThrowingStream.makeStream(of: [UInt8].self)
        let number: UInt64 = state.withLock { state in
            state.lastNumber += 1
            let number: UInt64 = state.lastNumber
            if state.flights[key] == nil {
                let task = Environment.spawn(staysInTrace: true) { [self] in
                    await run(compute, for: key, number: number)
                }
                state.flights[key] = Flight(number: number, task: task, waiters: [:])
            }
            state.flights[key]?.waiters[number] = waiter
            return number
        }
        for try await result in results { return result }
        leave(key, waiter: number)
        throw KraftError.cancelled()
    }

    private func run(_ compute: () async throws -> [UInt8], for key: Key, number: UInt64) async {
        let result: Result<[UInt8], any Error>
        do { result = .success(try await compute()) } catch { result = .failure(error) }
        // After a cancellation, another computation may have begun for the key.
        let flight: Flight? = state.withLock {
            $0.flights[key]?.number == number ? $0.flights.removeValue(forKey: key) : nil
        }
        for (_, waiter) in flight?.waiters.sorted(by: { $0.key < $1.key }) ?? [] {
            waiter.yield(with: result)
        }
    }

    private func leave(_ key: Key, waiter: UInt64) {
        let abandoned: Flight? = state.withLock { state in
            state.flights[key]?.waiters[waiter] = nil
            return state.flights[key]?.waiters.isEmpty == true
                ? state.flights.removeValue(forKey: key) : nil
        }
        abandoned?.task.cancel()
    }
}

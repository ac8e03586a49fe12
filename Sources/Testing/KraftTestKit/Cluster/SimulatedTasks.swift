import KraftCalls
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Runs tasks as events of a simulation, so that its seed decides their order, time and random
/// numbers. `SimulatedCluster` installs it as the task executor and clock behind `Environment`.
///
/// `@unchecked Sendable`: it ignores all threads but the one that has made it.
final class SimulatedTasks: SimulatedEnvironment, @unchecked Sendable {
    /// Nil after `close`. Tasks that still wait then are never resumed.
    private var simulation: Simulation<AnyMachine>?
    private var random: SeededRandom
    private let thread = pthread_self()
    private let strayed = Atomic(false)
    /// Only differences between instants have a meaning.
    private let origin = ContinuousClock.now

    init(_ simulation: Simulation<AnyMachine>) {
        self.simulation = simulation
        random = SeededRandom(seed: simulation.seed, stream: 6_000)
    }

    func close() { simulation = nil }

    /// Whether a task was resumed from another thread, because it waited for something real.
    var hasStrayed: Bool { strayed.load(ordering: .relaxed) }

    var now: ContinuousClock.Instant { origin + Duration(simulation?.now ?? .zero) }

    func randomNumber() -> UInt64 { random.number(in: 1...UInt64.max - 1) }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        // A task that has waited for something real stays suspended, and the run fails.
        guard pthread_equal(thread, pthread_self()) != 0 else {
            return strayed.store(true, ordering: .relaxed)
        }
        simulation?.after(.zero) { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }

    func sleep(until end: ContinuousClock.Instant) async throws {
        try Task.checkCancellation()
        let sleeper = Sleeper()
        await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                sleeper.continuation = continuation
                simulation?.after(Nanoseconds(max(.zero, end - now)), sleeper.wake)
            }
        } onCancel: {
            simulation?.after(.zero, sleeper.wake)
        }
        try Task.checkCancellation()
    }

    /// `@unchecked Sendable`: a simulation has one thread.
    private final class Sleeper: @unchecked Sendable {
        var continuation: UnsafeContinuation<Void, Never>?

        func wake() { continuation.take()?.resume() }
    }
}

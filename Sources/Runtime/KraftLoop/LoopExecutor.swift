/// A task executor that runs Swift tasks on an `EventLoop`'s thread. A task that awaits a result of
/// that loop is then resumed without a thread switch.
///
/// When the loop has ended, its tasks continue on the global executor.
package final class LoopExecutor: TaskExecutor {
    private let loop: EventLoop

    package init(_ loop: EventLoop) { self.loop = loop }

    package func enqueue(_ job: consuming ExecutorJob) {
        let task = LoopTask(job: UnownedJob(job), executor: asUnownedTaskExecutor())
        if !loop.enqueue(task) { task.runOnGlobalExecutor() }
    }
}

/// A piece of a task that is ready to run.
struct LoopTask {
    var job: UnownedJob
    var executor: UnownedTaskExecutor

    func run() { job.runSynchronously(on: executor) }
    func runOnGlobalExecutor() { globalConcurrentExecutor.enqueue(ExecutorJob(job)) }
}

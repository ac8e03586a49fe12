// scripts/sanitize runs this first. A sanitizer must report nothing for `mutex`, `copy` and
// `continuation`, which are sound. With its own name it must report the fault.

import Foundation
import Synchronization

final class Shared: @unchecked Sendable {
    let guarded = Mutex(0)
    var unguarded = 0
    let rows = Mutex([[Int]](repeating: [0], count: 3))
}

func onTwoThreads(_ work: @escaping @Sendable (Shared) -> Void) {
    let (shared, done) = (Shared(), DispatchSemaphore(value: 0))
    for _ in 0..<2 {
        Thread.detachNewThread {
            for _ in 0..<100 { work(shared) }
            done.signal()
        }
    }
    for _ in 0..<2 { done.wait() }
}

func incrementSlowly(_ count: inout Int) {
    usleep(1_000)
    count += 1
}

/// Reads a copy of the rows outside the mutex, and then changes them under it.
@Sendable func readCopyAndWrite(_ shared: Shared) {
    var count = shared.rows.withLock { $0 }[0][0]
    incrementSlowly(&count)
    shared.rows.withLock { $0[0][0] = count }
}

/// Has another thread resume the task before it has suspended.
@concurrent func resumeEarly(_ shared: Shared) async {
    await withUnsafeContinuation { (continuation: UnsafeContinuation<Void, Never>) in
        Thread.detachNewThread {
            shared.unguarded += 1
            continuation.resume()
        }
        usleep(100_000)
    }
    shared.unguarded += 1
}

switch CommandLine.arguments.last {
case "mutex": onTwoThreads { $0.guarded.withLock { incrementSlowly(&$0) } }
case "copy": onTwoThreads(readCopyAndWrite)
case "continuation": await resumeEarly(Shared())
case "thread": onTwoThreads { incrementSlowly(&$0.unguarded) }
case "address": UnsafeMutablePointer<Int>.allocate(capacity: 1)[1] = 1
default: exit(64)
}

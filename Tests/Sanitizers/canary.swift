// scripts/sanitize runs this first. With `sound` a sanitizer must report nothing, and with its own
// name it must report the fault.

import Foundation
import Synchronization

final class Counters: @unchecked Sendable {
    let guarded = Mutex(0)
    var unguarded = 0
}

func onTwoThreads(_ work: @escaping @Sendable (Counters) -> Void) {
    let (counters, done) = (Counters(), DispatchSemaphore(value: 0))
    for _ in 0..<2 {
        Thread.detachNewThread {
            for _ in 0..<100 { work(counters) }
            done.signal()
        }
    }
    for _ in 0..<2 { done.wait() }
}

func incrementSlowly(_ count: inout Int) {
    usleep(1_000)
    count += 1
}

switch CommandLine.arguments.last {
case "thread": onTwoThreads { incrementSlowly(&$0.unguarded) }
case "address": UnsafeMutablePointer<Int>.allocate(capacity: 1)[1] = 1
default: onTwoThreads { $0.guarded.withLock { incrementSlowly(&$0) } }
}

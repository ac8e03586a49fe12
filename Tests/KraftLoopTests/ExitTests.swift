import Foundation
import KraftLoop
import Testing

/// A process exits while its loop still runs. Each must end with its own status.
@Suite(.hangLimit) struct ExitTests {
    /// Starts a loop that is never stopped. An alarm ends the process if its exit hangs.
    private static func startLoop() throws -> EventLoop {
        alarm(60)
        let loop = try EventLoop()
        try loop.start()
        return loop
    }

    /// Blocks until a job has gone to the pool and its result has come back.
    private static func roundTrip(on loop: EventLoop) {
        let done = DispatchSemaphore(value: 0)
        loop.execute { loop.work({}, then: { done.signal() }) }
        done.wait()
    }

    @Test func `work still runs after the destructors of libraries`() async {
        await #expect(processExitsWith: .exitCode(7)) {
            let loop = try ExitTests.startLoop()
            ExitTests.roundTrip(on: loop)
            // What libuv's destructor calls. Before libuv 1.38 it has no name to call it by.
            if let symbol = dlsym(dlopen(nil, RTLD_NOW), "uv_library_shutdown") {
                unsafeBitCast(symbol, to: (@convention(c) () -> Void).self)()
            }
            ExitTests.roundTrip(on: loop)
            exit(7)
        }
    }

    @Test func `work that never ends doesn't hold up the exit`() async {
        await #expect(processExitsWith: .exitCode(7)) {
            let (loop, begun) = (try ExitTests.startLoop(), Promise<Void>())
            loop.execute {
                loop.work(
                    {
                        begun.fulfil(())
                        while true { pause() }
                    }, then: {})
            }
            await begun.value
            exit(7)
        }
    }

    @Test(arguments: [false, true])
    func `the loop and its work may exit the process`(onPool: Bool) async {
        await #expect(processExitsWith: .exitCode(7)) { [onPool = onPool as Bool] in
            let loop = try ExitTests.startLoop()
            loop.execute { loop.work({ if onPool { exit(7) } }, then: { exit(7) }) }
            loop.join()
        }
    }

    @Test func `an exit handler may use a loop and stop it`() async {
        await #expect(processExitsWith: .exitCode(7)) {
            // Handlers run in reverse order, so this one follows any that the loop adds.
            atexit {
                guard let loop = ExitTests.runningLoop else { _exit(1) }
                ExitTests.roundTrip(on: loop)
                loop.stop()
                loop.join()
            }
            let loop = try ExitTests.startLoop()
            ExitTests.runningLoop = loop
            ExitTests.roundTrip(on: loop)
            exit(7)
        }
    }

    /// For the exit handler, which can't capture it. Unsafe, but only one thread uses it.
    nonisolated(unsafe) private static var runningLoop: EventLoop?

    @Test func `a forked child exits without the threads of its parent`() async {
        await #expect(processExitsWith: .exitCode(7)) {
            ExitTests.roundTrip(on: try ExitTests.startLoop())
            LogQueue.shared.flush()
            // Swift hides `fork`.
            let symbol = dlsym(dlopen(nil, RTLD_NOW), "fork")
            let child = unsafeBitCast(symbol, to: (@convention(c) () -> pid_t).self)()
            if child == 0 {
                alarm(30)
                exit(7)
            }
            var status: Int32 = 0
            waitpid(child, &status, 0)
            _exit(status >> 8)
        }
    }
}

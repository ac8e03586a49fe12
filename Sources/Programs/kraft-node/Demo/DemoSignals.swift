import Dispatch
import Foundation

/// Handles Ctrl-C and similar signals. Everything that the demo started is stopped before the demo
/// ends.
final class DemoSignals {
    private var sources: [any DispatchSourceSignal] = []

    init(cleanup: DemoCleanup) {
        signal(SIGPIPE, SIG_IGN)
        let queue = DispatchQueue(label: "kraft.demo.signals")
        for number in [SIGINT, SIGTERM, SIGHUP] {
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: queue)
            source.setEventHandler {
                cleanup.clean()
                output("\ninterrupted; nothing was left running\n".utf8)
                _exit(NodeExit.interrupted.rawValue)
            }
            source.activate()
            sources.append(source)
        }
    }
}

import Foundation

/// Prints the command line that reproduces a crash. `kraft-sim` and `kraft-explore` run many cases
/// in one process, and a failed precondition wouldn't say which case it was in. So they call
/// `begin` for each case, and a signal handler prints that case's command.
package enum TrapReporter {
    /// The last argument of the command: a seed, or the number of a state.
    nonisolated(unsafe) package static var number: UInt64 = 0
    nonisolated(unsafe) private static var command: UnsafeMutablePointer<CChar>?

    /// Records the case that is about to run. `command` followed by `number` must reproduce it.
    package static func begin(_ command: String, _ number: UInt64) {
        free(self.command)
        self.command = strdup(command)
        self.number = number
    }

    /// Installs the signal handlers. After printing, the process dies of the same signal.
    package static func install() {
        for number in [SIGILL, SIGTRAP, SIGABRT, SIGSEGV] {
            signal(number) { number in
                TrapReporter.tell()
                signal(number, SIG_DFL)
                raise(number)
            }
        }
    }

    /// Prints the command. A signal handler must not allocate, so the digits are written one by
    /// one.
    private static func tell() {
        guard let command else { return }
        put("TRAPPED, reproduce: ")
        write(2, command, strlen(command))
        var divisor: UInt64 = 10_000_000_000_000_000_000
        while divisor > max(1, number) { divisor /= 10 }
        while divisor > 0 {
            put(UInt8(48 + number / divisor % 10))
            divisor /= 10
        }
        put("\n")
    }

    private static func put(_ text: StaticString) {
        write(2, text.utf8Start, text.utf8CodeUnitCount)
    }

    private static func put(_ byte: UInt8) {
        _ = withUnsafeBytes(of: byte) { write(2, $0.baseAddress, 1) }
    }
}

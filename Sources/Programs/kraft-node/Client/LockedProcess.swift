import Foundation
import KraftMultiRaft

/// Runs the command of `kraft-node lock` under a `LockSupervisor`, and tells the supervisor how long
/// the lock lasts.
struct LockedProcess {
    private let channel: SupervisorChannel
    private let supervisorsEnd: Int32
    private let firstDeadline: ContinuousClock.Instant
    private let grace: Duration

    /// - Parameter grace: The time between SIGTERM and SIGKILL.
    init(until deadline: ContinuousClock.Instant, grace: Duration) throws(KraftError) {
        #if canImport(Glibc)
            let kind = Int32(SOCK_STREAM.rawValue)
        #else
            let kind: Int32 = SOCK_STREAM
        #endif
        var ends: [Int32] = [0, 0]
        guard socketpair(AF_UNIX, kind, 0, &ends) == 0 else {
            throw KraftError(.badRequest, "socketpair: \(String(cString: strerror(errno)))")
        }
        _ = fcntl(ends[0], F_SETFD, FD_CLOEXEC)
        (channel, supervisorsEnd) = (SupervisorChannel(descriptor: ends[0]), ends[1])
        (firstDeadline, self.grace) = (deadline, grace)
    }

    /// Lets the command run until a later time.
    func extend(until deadline: ContinuousClock.Instant) {
        channel.post(.deadline, SupervisorChannel.now + Int64(deadline.timeLeft.wholeMilliseconds))
    }

    /// Returns the command's wait status once all its descendants are gone. Returns nil if the command
    /// was ended because the deadline has passed or the task was cancelled. Call it only once.
    func run(_ command: [RawArgument], token: UInt64) async throws -> Int32? {
        #if os(Linux)
            // This path works even if an upgrade has replaced the file during the wait.
            let program: String = "/proc/self/exe"
        #else
            let program: String = Bundle.main.executablePath ?? CommandLine.arguments[0]
        #endif
        signal(SIGCHLD, SIG_DFL)
        _ = ProcessTree.adoptOrphans()
        // A shell's `exec` leaves its children to this process.
        let inherited: [pid_t] = ProcessTree.descendants()
        let header: [RawArgument] = [
            "\(LockSupervisor.name)", "\(supervisorsEnd)", "\(grace.wholeMilliseconds)", "\(token)",
        ]
        let supervisor: pid_t = try ProcessTree.spawn("\(program)", header + command)
        close(supervisorsEnd)
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                Thread.detachNewThread {
                    continuation.resume(returning: wait(for: supervisor, sparing: inherited))
                }
            }
        } onCancel: {
            shutdown(channel.descriptor, Int32(SHUT_WR))
        }
    }

    /// Ends this process with the command's exit code, or 128 plus the signal that has ended it.
    static func exit(like status: Int32) -> Never {
        let number: Int32 = status & 0x7F
        // A shell stops its script at Ctrl-C only if the child has died of the signal.
        if number == SIGINT {
            var none = sigset_t()
            signal(SIGINT, SIG_DFL)
            pthread_sigmask(SIG_SETMASK, &none, nil)
            raise(SIGINT)
        }
        _exit(number == 0 ? status >> 8 & 0xFF : 128 + number)
    }

    private func wait(for supervisor: pid_t, sparing inherited: [pid_t]) -> Int32? {
        let report: (SupervisorChannel.Message, Int64)? = SignalRelay().run(to: channel) {
            // The first deadline starts the command.
            extend(until: firstDeadline)
            return channel.receive()
        }
        let status: Int32 = ProcessTree.reap(supervisor)
        if let (message, value) = report { return message == .ended ? Int32(value) : nil }
        // The supervisor was killed, and this process has adopted its children.
        LockSupervisor.terminate(by: SupervisorChannel.now + Int64(grace.wholeMilliseconds)) {
            while waitpid(-1, nil, WNOHANG) > 0 {}
            let rest: [pid_t] = ProcessTree.descendants(except: inherited)
            return rest.isEmpty ? nil : rest
        }
        return status
    }
}

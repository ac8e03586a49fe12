import Foundation
import KraftMultiRaft

/// The process between `kraft-node lock`, the wrapper, and its command. It ends all descendants when
/// the command exits, the wrapper dies, or the wrapper reports no renewal in time.
///
/// The command stays in the wrapper's process group, so terminals and shells treat it as usual. The
/// supervisor leaves that group, and so survives a SIGKILL or SIGSTOP for the whole job.
struct LockSupervisor {
    /// `kraft-node` is a supervisor if it is started under this name, which `pkill kraft-node` spares.
    static let name: String = "lock-supervisor"

    private let channel: SupervisorChannel
    /// The wrapper's process group.
    private let group: pid_t = getpgrp()
    private let adoptsOrphans: Bool = ProcessTree.adoptOrphans()
    /// Whether the command would have the terminal without the wrapper, even in a group of its own.
    private let mayTakeTerminal: Bool
    private let command: pid_t
    private var deadline: Int64

    /// - Parameter arguments: The socket, the grace period in milliseconds, the token and the command.
    static func main(_ arguments: [String]) -> Never {
        guard arguments.count > 3, let socket = Int32(arguments[0]), let grace = Int64(arguments[1])
        else { _exit(EXIT_FAILURE) }
        _ = fcntl(socket, F_SETFD, FD_CLOEXEC)
        setenv("KRAFT_LOCK_TOKEN", arguments[2], 1)
        let channel = SupervisorChannel(descriptor: socket)
        switch channel.receive() {
        case (.deadline, let deadline)? where deadline > SupervisorChannel.now:
            do {
                var supervisor = try LockSupervisor(
                    RawArgument.all.suffix(arguments.count - 3), channel, until: deadline)
                supervisor.run(graceMilliseconds: grace)
            } catch {
                complain(error.message)
                channel.post(.ended, 127 << 8)
            }
        case (.signal, let number)?, (.groupSignal, let number)?: channel.post(.ended, number)
        default: channel.post(.expired, 0)
        }
        _exit(EXIT_SUCCESS)
    }

    /// Sends SIGTERM once, and SIGKILL from `end` on, until `remaining` returns nil.
    static func terminate(by end: Int64, _ remaining: () -> [pid_t]?) {
        for process in remaining() ?? [] {
            kill(process, SIGTERM)
            // A stopped process acts on a signal only once it continues.
            kill(process, SIGCONT)
        }
        while let processes = remaining() {
            let rest: Int64 = end - SupervisorChannel.now
            if rest <= 0 { for process in processes { kill(process, SIGKILL) } }
            // The scans are closest together around `end`.
            usleep(UInt32(min(abs(rest), 100)) * 1_000)
        }
    }

    private init(_ words: [RawArgument], _ channel: SupervisorChannel, until deadline: Int64)
        throws(KraftError)
    {
        (self.channel, self.deadline) = (channel, deadline)
        let isJobLeader: Bool = group == getppid() || !adoptsOrphans
        mayTakeTerminal = isJobLeader && isatty(STDOUT_FILENO) == 1
        // Signals that were ignored already, as under nohup, stay ignored. C functions can be
        // compared only by their addresses.
        let restored: [Int32] = (SignalRelay.signals + [SIGTSTP, SIGTTIN, SIGTTOU]).filter {
            unsafeBitCast(signal($0, SIG_IGN), to: Int.self) != unsafeBitCast(SIG_IGN, to: Int.self)
        }
        // The handler only interrupts waits.
        signal(SIGCHLD) { _ in }
        command = try ProcessTree.spawn(
            words[0], words, restored: restored, hasOwnGroup: !adoptsOrphans)
        // Job control needs a parent in the same session. In a daemon's session, such a parent would
        // make the command's exit orphan the group, which gets SIGHUP if any member is stopped.
        if open("/dev/tty", O_RDONLY | O_NONBLOCK) >= 0 { setpgid(0, 0) } else { setsid() }
    }

    private mutating func run(graceMilliseconds: Int64) {
        let status: Int32? = waitForCommand()
        LockSupervisor.terminate(by: min(deadline, SupervisorChannel.now) + graceMilliseconds) {
            var child: pid_t
            repeat { child = waitpid(-1, nil, WNOHANG) } while child > 0
            guard adoptsOrphans else { return kill(-command, 0) == 0 ? [-command] : nil }
            // A scan can miss a process that forks, but the kernel knows whether children remain.
            return child == 0 ? ProcessTree.descendants() : nil
        }
        if tcgetpgrp(STDOUT_FILENO) == command { tcsetpgrp(STDOUT_FILENO, group) }
        channel.post(status == nil ? .expired : .ended, Int64(status ?? 0))
    }

    /// Returns the command's wait status, or nil if the command must be ended.
    private mutating func waitForCommand() -> Int32? {
        while true {
            // Commands such as timeout(1) make a process group of their own.
            if mayTakeTerminal, getpgid(command) == command, tcgetpgrp(STDOUT_FILENO) == group {
                tcsetpgrp(STDOUT_FILENO, command)
                kill(-command, SIGCONT)
            }
            var status: Int32 = 0
            while case let child = waitpid(-1, &status, WNOHANG | WUNTRACED), child > 0 {
                guard child == command else { continue }
                guard status & 0xFF == 0x7F else { return status }
                // The shell takes the terminal back only when the wrapper stops too.
                if tcgetpgrp(STDOUT_FILENO) == command { kill(-group, SIGTSTP) }
            }
            let rest: Int64 = deadline - SupervisorChannel.now
            guard channel.isReadable(withinMilliseconds: min(rest, 100)) else {
                if rest <= 0 { return nil }
                continue
            }
            switch channel.receive() {
            case (.deadline, let time)?: deadline = max(deadline, time)
            case (.signal, let number)?: kill(command, Int32(number))
            // This reaches the command only if it has a group of its own.
            case (.groupSignal, let number)?: kill(-command, Int32(number))
            default: return nil
            }
        }
    }
}

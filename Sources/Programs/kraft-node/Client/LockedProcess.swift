import Dispatch
import Foundation
import KraftMultiRaft

/// Runs the command of `kraft-node lock` in a process group of its own, so that its children are
/// stopped with it.
enum LockedProcess {
    /// Returns the command's exit code, or 128 plus the signal that ended it. If the task is cancelled,
    /// the group gets SIGTERM, and SIGKILL after `grace`.
    ///
    /// - Throws: `badRequest` if the command can't be started.
    static func run(_ command: [String], token: UInt64, grace: Duration) async throws -> Int32 {
        var environment: [String: String] = ProcessInfo.processInfo.environment
        environment["KRAFT_LOCK_TOKEN"] = "\(token)"
        let variables: [String] = environment.map { "\($0)=\($1)" }
        // If this process is killed, the pipe closes, and the guard kills the group.
        let pipe: Pipe = Pipe()
        let (output, input): (FileHandle, FileHandle) = (
            pipe.fileHandleForReading, pipe.fileHandleForWriting
        )
        for end in [output, input] { _ = fcntl(end.fileDescriptor, F_SETFD, FD_CLOEXEC) }
        let script: String = "trap '' HUP INT QUIT TERM TSTP TTIN; read line; kill -KILL 0"
        let group: pid_t = try spawn(
            ["/bin/sh", "-c", script], [], group: 0, input: output.fileDescriptor)
        // Children that outlive the command would work without the lock.
        defer { withExtendedLifetime(pipe) { _ = kill(-group, SIGKILL) } }
        // Only the terminal's foreground group may read it.
        let hasTerminal: Bool = tcgetpgrp(STDIN_FILENO) == getpgrp() && isatty(STDOUT_FILENO) == 1
        for number in [SIGTSTP, SIGTTOU] { signal(number, SIG_IGN) }
        if hasTerminal { tcsetpgrp(STDIN_FILENO, group) }
        defer { if hasTerminal { tcsetpgrp(STDIN_FILENO, getpgrp()) } }
        let process: pid_t = try spawn(command, variables, group: group, input: nil)
        // Signals for this process are meant for the command.
        let sources: [any DispatchSourceSignal] = [SIGINT, SIGTERM, SIGHUP, SIGQUIT].map { number in
            signal(number, SIG_IGN)
            let source: any DispatchSourceSignal = DispatchSource.makeSignalSource(signal: number)
            source.setEventHandler { signalGroup(group, number) }
            source.activate()
            return source
        }
        defer { for source in sources { source.cancel() } }
        let status: Int32 = await withTaskCancellationHandler {
            await exitStatus(of: process, in: group)
        } onCancel: {
            signalGroup(group, SIGTERM)
            DispatchQueue.global().asyncAfter(
                deadline: .now() + .milliseconds(Int(grace.wholeMilliseconds))
            ) { kill(-group, SIGKILL) }
        }
        return status & 0x7F == 0 ? status >> 8 & 0xFF : 128 + status & 0x7F
    }

    /// A stopped process acts on a signal only once it continues.
    private static func signalGroup(_ group: pid_t, _ number: Int32) {
        kill(-group, number)
        kill(-group, SIGCONT)
    }

    private static func exitStatus(of process: pid_t, in group: pid_t) async -> Int32 {
        await withUnsafeContinuation { continuation in
            Thread.detachNewThread {
                var status: Int32 = 0
                while true {
                    if waitpid(process, &status, WUNTRACED) < 0, errno == EINTR { continue }
                    guard status & 0xFF == 0x7F else { break }
                    // A command that Ctrl-Z has stopped would keep the lock and the terminal.
                    if status >> 8 & 0xFF == SIGTSTP { kill(-group, SIGCONT) }
                    status = 0
                }
                continuation.resume(returning: status)
            }
        }
    }

    /// - Parameter group: The process group to join, or 0 for a new one.
    /// - Parameter input: The standard input, if it isn't this process's.
    private static func spawn(
        _ command: [String], _ environment: [String], group: pid_t, input: Int32?
    ) throws(KraftError) -> pid_t {
        #if os(Linux)
            var attributes: posix_spawnattr_t = posix_spawnattr_t()
            var actions: posix_spawn_file_actions_t = posix_spawn_file_actions_t()
        #else
            var attributes: posix_spawnattr_t?
            var actions: posix_spawn_file_actions_t?
        #endif
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        posix_spawnattr_setpgroup(&attributes, group)
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let input { posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO) }
        // The threads of tasks block most signals, and this process ignores some.
        var (none, all): (sigset_t, sigset_t) = (sigset_t(), sigset_t())
        sigemptyset(&none)
        sigfillset(&all)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setsigdefault(&attributes, &all)
        posix_spawnattr_setflags(
            &attributes,
            Int16(POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        let arguments: [UnsafeMutablePointer<CChar>?] = command.map { strdup($0) } + [nil]
        let variables: [UnsafeMutablePointer<CChar>?] = environment.map { strdup($0) } + [nil]
        defer { for text in arguments + variables { free(text) } }
        var process: pid_t = 0
        let error: Int32 = posix_spawnp(
            &process, command[0], &actions, &attributes, arguments, variables)
        guard error == 0 else {
            throw KraftError(.badRequest, "\(command[0]): \(String(cString: strerror(error)))")
        }
        return process
    }
}

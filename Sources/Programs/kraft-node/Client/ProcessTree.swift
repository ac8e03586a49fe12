import CKraftVersion
import Foundation
import KraftMultiRaft

/// Starts and finds the descendants of this process.
enum ProcessTree {
    /// Makes this process the parent of descendants whose own parent ends, so that none can leave the
    /// tree. Returns false if the system can't do that.
    static func adoptOrphans() -> Bool {
        kraft_become_subreaper() && field("PPid", of: getpid()) != nil
    }

    /// Returns the descendants, parents first, without `spared` and their descendants.
    static func descendants(except spared: [pid_t] = []) -> [pid_t] {
        var children: [pid_t: [pid_t]] = [:]
        for name in (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? [] {
            guard let process = pid_t(name), !spared.contains(process),
                let parent = field("PPid", of: process).flatMap({ pid_t($0) })
            else { continue }
            children[parent, default: []].append(process)
        }
        var (found, level): ([pid_t], [pid_t]) = ([], [getpid()])
        while !level.isEmpty {
            level = level.flatMap { children.removeValue(forKey: $0) ?? [] }
            found += level
        }
        return found
    }

    /// Returns a value from the status that Linux shows for a process.
    static func field(_ name: String, of process: pid_t) -> String? {
        guard let file = fopen("/proc/\(process)/status", "re") else { return nil }
        defer { fclose(file) }
        var line: [CChar] = Array(repeating: 0, count: 256)
        let (start, count): (String, Int) = ("\(name):\t", name.utf8.count + 2)
        while fgets(&line, 256, file) != nil {
            guard strncmp(line, start, count) == 0 else { continue }
            return String(validating: line[count..<strlen(line)].dropLast(), as: UTF8.self)
        }
        return nil
    }

    /// Waits for a child to end, and returns its wait status.
    @discardableResult
    static func reap(_ child: pid_t) -> Int32 {
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        return status
    }

    /// Starts a child by the rules of `execvp`. It inherits the environment, and the ignored signals
    /// except for `restored`.
    ///
    /// - Parameter input: The standard input, if it isn't this process's.
    static func spawn(
        _ program: RawArgument, _ command: [RawArgument], input: Int32? = nil,
        blocked: [Int32] = [],
        restored: [Int32] = [], hasOwnGroup: Bool = false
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
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let input { posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO) }
        var (mask, defaults): (sigset_t, sigset_t) = (sigset_t(), sigset_t())
        for number in blocked { sigaddset(&mask, number) }
        for number in restored { sigaddset(&defaults, number) }
        posix_spawnattr_setsigmask(&attributes, &mask)
        posix_spawnattr_setsigdefault(&attributes, &defaults)
        let flags: Int32 = POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF
        posix_spawnattr_setflags(
            &attributes, Int16(hasOwnGroup ? flags | POSIX_SPAWN_SETPGROUP : flags))
        var process: pid_t = 0
        let error: Int32 = search(for: program, command) { path, words in
            let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0.cString) } + [nil]
            defer { for text in arguments { free(text) } }
            return posix_spawn(&process, path.cString, &actions, &attributes, arguments, environ)
        }
        guard error == 0 else {
            throw KraftError(.badRequest, "\(command[0].text): \(String(cString: strerror(error)))")
        }
        return process
    }

    /// Tries each path of a program, and returns 0 or an error number. Unlike `posix_spawnp`, it gives
    /// a script without `#!` to the shell.
    private static func search(
        for program: RawArgument, _ command: [RawArgument],
        start: (RawArgument, [RawArgument]) -> Int32
    ) -> Int32 {
        var failure: Int32 = ENOENT
        for path in paths(of: program) {
            let error: Int32 = start(path, command)
            switch error {
            case ENOEXEC: return start("/bin/sh", ["/bin/sh", "--", path] + command.dropFirst())
            case EACCES, ENOENT, ENOTDIR, ENAMETOOLONG, ESTALE, ENODEV, ETIMEDOUT:
                if failure != EACCES { failure = error }
            default: return error
            }
        }
        return failure
    }

    /// Where a program may be. An empty entry of `PATH` is the current folder.
    private static func paths(of program: RawArgument) -> [RawArgument] {
        let slash = CChar(UInt8(ascii: "/"))
        guard !program.bytes.isEmpty, !program.bytes.contains(slash) else { return [program] }
        let list: RawArgument = getenv("PATH").map { RawArgument(cString: $0) } ?? "/bin:/usr/bin"
        return list.bytes.split(
            separator: CChar(UInt8(ascii: ":")), omittingEmptySubsequences: false
        )
        .map { $0.isEmpty ? program : RawArgument(bytes: Array($0) + [slash] + program.bytes) }
    }
}

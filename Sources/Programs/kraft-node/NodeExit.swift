import ArgumentParser

/// The exit codes of the contract.
enum NodeExit {
    static let usage = ExitCode(64)
    static let unreachable = ExitCode(69)
    static let internalError = ExitCode(70)
    static let storage = ExitCode(74)
    /// Stopped by Ctrl-C before the work was done. Shells expect this value.
    static let interrupted = ExitCode(130)
}

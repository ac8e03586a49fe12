import ArgumentParser
import KraftMultiRaft

/// Why `kraft-node run` ends with an exit code other than 0. `NodeRunner` throws it, and
/// `RunCommand` prints the message and exits with the code.
struct NodeFailure: Error, Equatable {
    var exit: ExitCode
    var message: String

    init(_ exit: ExitCode, _ message: String) {
        self.exit = exit
        self.message = message
    }

    init(_ error: KraftError) {
        message = error.description
        exit =
            switch error.code {
            // If the data folder is in use or belongs to another node, the flags are wrong.
            case .configuration, .badRequest, .conflict: NodeExit.usage
            case .storage: NodeExit.storage
            default: NodeExit.internalError
            }
    }
}

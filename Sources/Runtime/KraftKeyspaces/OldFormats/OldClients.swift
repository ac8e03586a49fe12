// Clients of all releases send the same version in their hello. So each side tells from other
// signs that the other one is too old, and refuses to go on.

extension ClientHello {
    /// Why a node doesn't serve this client; nil if it does. A client of 0.7.0 passes, because it
    /// differs only in its closures: see `KraftError.oldClosure`.
    package var refusal: KraftError? {
        marksQueries == true ? nil : .oldClient(.conflict, "this client is older than 0.7.0")
    }
}

extension KraftError {
    /// For a `prepare` that `hasOldReads`, or a query that passes locks without naming its attempt.
    /// Its code keeps the sender from trying again.
    package static var oldClosure: KraftError {
        oldClient(
            .badRequest,
            "this transaction's closure uses the protocol of 0.7.0, which this node doesn't serve")
    }

    /// For an answer to a closure's query that has no `ReadReport`.
    static var oldNode: KraftError {
        KraftError(
            .notImplemented,
            "a transaction's closure needs a cluster in format 8: upgrade all nodes to 0.8.0 or later"
        )
    }

    fileprivate static func oldClient(_ code: Code, _ cause: String) -> KraftError {
        KraftError(
            code,
            "\(cause). Upgrade the client to 0.8.0 or later, or stop all nodes and clients and "
                + "upgrade them together")
    }
}

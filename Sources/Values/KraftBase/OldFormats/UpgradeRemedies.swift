extension KraftError {
    /// What to do about a node or client that is too old for this version. Has no final full stop.
    package static let upgradeRemedies: String =
        "Either upgrade all nodes and clients to 0.8.0 first, and wait until the cluster uses "
        + "format 8; or stop all nodes, and then start them all with this version "
        + "(docs/upgrading.md)"
}

extension KraftError.Reason {
    /// The node's data folder must be raised to the oldest format in which nodes run.
    package static let olderFolder = KraftError.Reason(rawValue: "olderFolder")
}

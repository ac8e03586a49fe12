/// The formats below `FormatVersion.oldest`. They exist only in what is stored.
extension FormatVersion {
    /// The first release's format. Its logs are converted when they are opened: see `LogMigration`.
    package static let early = FormatVersion(2)
    /// The format of a log that records none. A node whose folder has never been in a cluster also
    /// names it when it asks to join.
    package static let unstated = FormatVersion(3)
    /// The first format with the entries of converted logs.
    package static let converted = FormatVersion(4)
}

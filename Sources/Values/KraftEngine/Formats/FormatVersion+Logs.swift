extension FormatVersion {
    /// The oldest format among the headers of a log's files (its segments); nil if no header is
    /// valid. Throws `storage` if this version can't open the log.
    package static func oldest(among headers: [[UInt8]]) throws(KraftError) -> FormatVersion? {
        let valid = headers.compactMap { $0.withUnsafeBytes(SegmentHeader.format) }
        for format in valid { try format.checkReadable() }
        guard valid.isEmpty else { return valid.min() }
        // A newer format may checksum its headers in another way, so that none seems valid. If they
        // all claim the same newer format, that is the cause and not damage.
        let claimed = headers.map { $0.withUnsafeBytes(SegmentHeader.claimedFormat) }
        if let format = claimed.first ?? nil, format > .newest,
            claimed.allSatisfy({ $0 == format })
        {
            try format.checkReadable()
        }
        return nil
    }

    /// The node and cluster that a segment's header names; nil if the header is damaged.
    package static func owner(of header: [UInt8]) -> LogReport.Owner? {
        header.withUnsafeBytes(SegmentHeader.decode).map {
            LogReport.Owner(node: $0.node, clusterID: $0.clusterID)
        }
    }

    /// Throws `storage` unless a program whose newest format is `newest` can open a log of this
    /// one.
    package func checkReadable(by newest: FormatVersion = .newest) throws(KraftError) {
        if self > newest {
            throw KraftError(
                .storage,
                "the data folder was written by a newer version of Kraft: it has format \(self), and "
                    + "this version reads up to format \(newest). Start the newer version on it"
            )
        }
        guard isKnown else {
            throw KraftError(
                .storage,
                "the data folder has format \(self), which no release of Kraft has written")
        }
    }
}

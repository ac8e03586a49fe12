import KraftRouting

/// What a query asks of a group, besides its answer, if a transaction's closure makes it.
package struct ClosureQuery: Sendable {
    /// The attempt under whose locks the closure runs. The query doesn't wait for those.
    package var attempt: TransactionID?
    /// Whether the answer is to come with a `ReadReport`.
    package var wantsReport: Bool
    /// The time on the cluster's clock for which the query is answered. Nil for the present.
    package var time: GroupTime?

    package init(under attempt: TransactionID?, wantsReport: Bool, at time: GroupTime? = nil) {
        self.attempt = attempt
        self.wantsReport = wantsReport
        self.time = time
    }

    /// Four numbers with commas between them. An absent attempt or time is 0.
    package var text: String {
        let numbers: [UInt64] = [
            wantsReport ? 1 : 0, attempt?.process ?? 0, attempt?.number ?? 0,
            time?.milliseconds ?? 0,
        ]
        return numbers.map { String($0) }.joined(separator: ",")
    }

    package init?(text: String) {
        let numbers: [UInt64] = text.split(separator: ",").compactMap { UInt64($0) }
        guard numbers.count == 4, numbers[3] < 1 << 48 else { return nil }
        wantsReport = numbers[0] == 1
        attempt = numbers[2] == 0 ? nil : TransactionID(process: numbers[1], number: numbers[2])
        time = numbers[3] == 0 ? nil : GroupTime(milliseconds: numbers[3])
    }
}

/// What a replica has seen while it answered a `ClosureQuery`.
package struct ReadReport: Hashable, Sendable {
    /// Who may change the keys that the query has used.
    package enum Protection: UInt8, Sendable {
        /// Another transaction or a deadline is about to.
        case contested
        /// Anybody, but nobody has begun to.
        case free
        /// Nobody, because the query's attempt has locked them all.
        case locked
    }

    package var protection: Protection
    /// On the cluster's clock.
    package var time: GroupTime = .zero
    /// The encoded keys that the query has used. Empty if that is only its own key.
    package var footprint: [UInt8]

    package init(_ protection: Protection, footprint: [UInt8]) {
        self.protection = protection
        self.footprint = footprint
    }

    /// `TransactionMark`, the protection (1 byte), the time (8 bytes), the footprint as a blob, and the answer.
    package func reply(with answer: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: 32 + footprint.count + answer.count)
        TransactionMark.write(to: &writer)
        writer.write(protection.rawValue)
        writer.write(time.milliseconds)
        writer.writeBlob(footprint)
        writer.write(raw: answer)
        return writer.bytes
    }
}

/// A group's reply to a `ClosureQuery` that wants a report.
package struct ReportedAnswer: Sendable {
    package var report: ReadReport
    /// The query's encoded answer.
    package var answer: [UInt8]

    /// The reverse of `ReadReport.reply(with:)`. Nil if the reply has no report.
    package init?(reply: UnsafeRawBufferPointer) {
        var reader = ByteReader(reply)
        guard reader.skipTransactionMark(),
            let protection = (try? reader.read(UInt8.self)).flatMap(ReadReport.Protection.init),
            let time = try? reader.read(UInt64.self), time < 1 << 48,
            let footprint = try? reader.readBlob()
        else { return nil }
        report = ReadReport(protection, footprint: Array(footprint))
        answer = Array(reader.rest)
        report.time = GroupTime(milliseconds: time)
    }
}

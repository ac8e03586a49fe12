import Kraft

extension ChangeFeed {
    /// Compares the first events, as texts. Returns the cursor behind them.
    @discardableResult
    func delivers(
        _ wanted: [String], file: String = #fileID, line: Int = #line
    ) async throws -> ChangeCursor {
        let deadline = ContinuousClock.now + timeout
        var texts: [String] = []
        for try await batch in self {
            for event in batch.events {
                switch event {
                case .reset: texts.append("reset")
                case .synced: texts.append("synced")
                case .put(let key, let value, version: _): texts.append("\(key) \(value)")
                case .delete(let key, version: _): texts.append("no \(key)")
                }
            }
            if texts.count < wanted.count && .now < deadline { continue }
            try expect(texts, is: wanted, file: file, line: line)
            return batch.cursor
        }
        throw Program.Failure(description: "\(file):\(line): the feed has ended")
    }
}

func useFeeds(_ bank: Keyspace<Balances>) async throws {
    _ = try await bank.propose(deposit(5, to: "fay"))
    let cursor = try await bank.changes(prefix: "f", timeout: timeout)
        .delivers(["reset", "fay 5", "synced"])
    for amount in [-5, 2] { _ = try await bank.propose(deposit(amount, to: "fay")) }
    try await bank.changes(of: Int.self, in: .prefix("f"), after: cursor, timeout: timeout)
        .delivers(["no fay", "fay 2"])
    try await expect(.badRequest) {
        try await bank.changes(in: .key("other"), after: cursor, timeout: timeout).delivers([])
    }

    let mirror = ChangeMirror(bank.changes(in: .range(from: "f", before: "g"), timeout: timeout))
    let mirroring = Task { try await mirror.run() }
    try await mirror.waitUntilReady(timeout: timeout)
    try expect(mirror.values, is: ["fay": 2])
    _ = try await bank.propose(deposit(1, to: "fay"))
    try await eventually { mirror["fay"] == 3 }
    mirroring.cancel()
    _ = await mirroring.result
}

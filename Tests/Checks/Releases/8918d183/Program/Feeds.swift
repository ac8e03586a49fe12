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

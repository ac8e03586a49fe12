extension Array where Element: Sendable {
    /// Runs `body` for all elements, at most `limit` at a time. The results have the order of the
    /// elements.
    package func mapAtOnce<Value: Sendable>(
        limit: Int = 1_024, _ body: @escaping @Sendable (Element) async -> Value
    ) async -> [Value] {
        await RunningClosure.awaitingTasks {
            await withTaskGroup(of: (index: Int, value: Value).self) { tasks in
                var results: [(index: Int, value: Value)] = []
                results.reserveCapacity(count)
                for (index, element) in enumerated() {
                    if index >= limit, let result = await tasks.next() { results.append(result) }
                    tasks.addTask { (index, await body(element)) }
                }
                for await result in tasks { results.append(result) }
                return results.sorted { $0.index < $1.index }.map(\.value)
            }
        }
    }
}

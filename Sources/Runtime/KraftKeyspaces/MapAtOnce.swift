/// How many tasks `mapAtOnce` uses.
private let tasksAtOnce = 1_024

extension Array where Element: Sendable {
    /// Runs `body` for all elements, many at the same time. The results have the order of the elements.
    package func mapAtOnce<Value: Sendable>(
        _ body: @escaping @Sendable (Element) async -> Value
    ) async -> [Value] {
        await withTaskGroup(of: (place: Int, value: Value).self) { tasks in
            var results: [(place: Int, value: Value)] = []
            results.reserveCapacity(count)
            for (place, element) in enumerated() {
                if place >= tasksAtOnce, let result = await tasks.next() { results.append(result) }
                tasks.addTask { (place, await body(element)) }
            }
            for await result in tasks { results.append(result) }
            return results.sorted { $0.place < $1.place }.map(\.value)
        }
    }
}

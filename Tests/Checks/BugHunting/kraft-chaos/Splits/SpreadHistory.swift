import Foundation
import KraftHarness
import KraftTestKit

/// The whole history of a few keys that are spread over all groups, and may move between them.
struct SpreadHistory: Sendable {
    private static let keyCount = 24
    private static let limit = 200_000
    private static let name: @Sendable (Int) -> String = { SpreadKey.name($0, of: "history") }

    let cluster: ChaosCluster
    let seed: UInt64
    let book = HistoryBook(limit: SpreadHistory.limit)

    var keys: [String] { (0..<SpreadHistory.keyCount).map(SpreadHistory.name) }

    func client(_ number: Int, session: ClientSession? = nil) -> ChaosClient {
        ChaosClient(
            number: number, seed: seed, cluster: cluster, book: book, keys: SpreadHistory.keyCount,
            usesLeases: false, keysMove: true, session: session, name: SpreadHistory.name)
    }

    /// Reads each key once more, and returns whether the history is linearizable.
    ///
    /// - `reader`: a number that no client has.
    /// - `path`: the file for the history; none if it is empty.
    func check(reader: Int, path: String) async throws -> Bool {
        book.raiseLimit(by: SpreadHistory.keyCount)
        let reader = client(reader)
        let nodes = cluster.members
        for key in 0..<SpreadHistory.keyCount {
            await reader.read(key: key, through: nodes[key % nodes.count])
        }
        let history = book.history
        if !path.isEmpty { try history.write(to: path) }
        let checked = LinearizabilityChecker(KeyValueModel(keysMove: true)).check(history)
        say("history of \(SpreadHistory.keyCount) keys: \(checked)")
        return checked.verdict == .linearizable
    }
}

import KraftBodies
import KraftKeyspaces

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension KeyValueClient {
    /// A key with its value, as a scan finds it.
    public struct Item: Hashable, Sendable {
        /// The key's bytes, which need not be UTF-8.
        public var keyBytes: [UInt8]
        /// What the key held when the scan read it.
        public var value: Value

        /// The key as text. All keys that this client writes are text, but others may write any
        /// bytes.
        public var key: String { String(decoding: keyBytes, as: UTF8.self) }
    }

    /// Lists keys with their values, in byte order. A scan is not a snapshot. A key that exists
    /// during the whole scan appears exactly once. A key that is added or removed meanwhile may or
    /// may not appear.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// for try await item in keys.scan(prefix: "account:") {
    ///     print(item.key, item.value.text)
    /// }
    /// ```
    ///
    /// - Parameter prefix: Only keys with this prefix are listed.
    /// - Parameter start: The start of the range (inclusive). Empty means no lower bound.
    /// - Parameter end: The end of the range (exclusive). Empty means no upper bound.
    /// - Parameter timeout: The timeout of each page of up to 1,000 keys.
    /// - Returns: A sequence that fetches each page when the iteration reaches it.
    public func scan(
        prefix: String = "", from start: String = "", upTo end: String = "",
        timeout: Duration? = nil
    ) -> Scan {
        Scan(
            client: self,
            range: "&prefix=\(Scan.encoded(prefix))&end=\(Scan.encoded(end))",
            start: Data(start.utf8).base64EncodedString(), timeout: timeout)
    }

    /// The result of `scan`. Each iteration reads the keys anew.
    public struct Scan: AsyncSequence, Sendable {
        public typealias Element = Item
        public typealias Failure = KraftError

        let client: KeyValueClient
        /// The prefix and the end, as URL query parameters.
        let range: String
        /// In base64, like all keys in a scan's requests and answers.
        let start: String
        let timeout: Duration?

        public struct AsyncIterator: AsyncIteratorProtocol {
            public typealias Failure = KraftError

            private let scan: Scan
            private var items: ArraySlice<Item> = []
            /// Where the next page begins. Nil after the last one, and after an error.
            private var start: String?

            init(_ scan: Scan) {
                self.scan = scan
                start = scan.start
            }

            public mutating func next() async throws(KraftError) -> Item? {
                try await next(isolation: #isolation)
            }

            public mutating func next(
                isolation actor: isolated (any Actor)?
            ) async throws(KraftError) -> Item? {
                while items.isEmpty, let from = start {
                    start = nil
                    (items, start) = try await scan.page(from: from)
                }
                return items.popFirst()
            }
        }

        public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

        fileprivate static func encoded(_ key: String) -> String {
            KeyValueClient.escaped(Data(key.utf8).base64EncodedString())
        }

        fileprivate func page(from start: String) async throws(KraftError) -> (
            ArraySlice<Item>, next: String?
        ) {
            let start = KeyValueClient.escaped(start)
            let request = NodeRequest(
                path: "/v1/kv", query: "&encoding=base64&start=\(start)\(range)")
            let page = try await client.nodes.ask(
                request, as: ScanInfo.self, deadline: client.deadline(timeout))
            var items: ArraySlice<Item> = []
            for item in page.items {
                guard let key = Data(base64Encoded: item.key),
                    let value = Data(base64Encoded: item.value)
                else {
                    throw KraftError(.unavailable, "the answer can't be read: it isn't base64")
                }
                items.append(
                    Item(
                        keyBytes: Array(key),
                        value: Value(bytes: Array(value), version: item.version)))
            }
            return (items, page.next)
        }
    }
}

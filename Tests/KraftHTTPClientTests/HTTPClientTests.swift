import KraftHTTPClient
import Testing

@Suite("The HTTP client")
struct HTTPClientTests {
    @Test("ends a request whose task was cancelled before it began", .hangLimit)
    func cancelledBefore() async {
        let task = Task {
            while !Task.isCancelled { await Task.yield() }
            let request = HTTPClientRequest(.get, "http://127.0.0.1:1/")
            return try await HTTPClient.shared.send(request, timeout: .seconds(600)).status
        }
        task.cancel()
        await #expect(throws: HTTPClientError.self) { try await task.value }
    }

    @Test("says that nothing was sent if there is no connection")
    func neverSent() async {
        let request = HTTPClientRequest(.get, "http://127.0.0.1:1/")
        do throws(HTTPClientError) {
            _ = try await HTTPClient.shared.send(request, timeout: .seconds(10))
            Issue.record("somebody answered")
        } catch {
            #expect(error.isNeverSent)
        }
    }
}

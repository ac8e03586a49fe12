import Testing

@testable import KraftServer

struct BrowserPolicyTests {
    private func passes(
        _ host: String, from origin: String?, _ policy: BrowserPolicy = BrowserPolicy(),
        openPort: UInt16? = 8001
    ) -> Bool {
        let fields = ["Host: \(host)"] + (origin.map { ["Origin: \($0)"] } ?? [])
        do {
            _ = try policy.check(TestRoutes.head("POST /v1/txn", fields), openPort: openPort)
        } catch {
            #expect(error.status == 403)
            return false
        }
        return true
    }

    @Test func `only the port's own pages and allowed ones pass`() {
        for host in ["127.0.0.1:8001", "localhost:8001", "[::1]:8001", "proxy.example"] {
            #expect(passes(host, from: nil) && passes(host, from: "http://\(host)"))
            for origin in [
                "null", "http://evil.example", "http://127.0.0.1:3000",
                "http://\(host).evil.example",
            ] {
                #expect(!passes(host, from: origin))
            }
        }
        let policy = BrowserPolicy(origins: ["https://App.example"])
        #expect(passes("localhost:8001", from: "https://app.example", policy))
        #expect(!passes("localhost:8001", from: "http://app.example", policy))
    }

    @Test func `a page can't point its own name at an open port`() {
        #expect(!passes("evil.example:8001", from: "http://evil.example:8001"))
        #expect(passes("node.example:8001", from: "http://node.example:8001", openPort: nil))
        let policy = BrowserPolicy(hosts: ["node.example"])
        #expect(passes("NODE.example:8001", from: "http://node.example:8001", policy))
        #expect(
            passes("10.0.0.1:8001", from: nil, policy)
                && !passes("evil.example:8001", from: nil, policy))
    }
}

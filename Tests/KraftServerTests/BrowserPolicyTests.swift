import Testing

@testable import KraftServer

struct BrowserPolicyTests {
    private func passes(
        _ host: String, from origin: String?, _ policy: BrowserPolicy = BrowserPolicy(),
        openPort: BrowserPolicy.OpenPort? = .init(names: ["proxy.example"])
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

    @Test func `a page of another site can link to the port, but loads from it only by CORS`() {
        func isAllowed(_ site: String, _ destination: String, _ more: [String] = []) -> Bool {
            let fields = ["Sec-Fetch-Site: \(site)", "Sec-Fetch-Dest: \(destination)"] + more
            let policy = BrowserPolicy(origins: ["https://app.example"])
            do {
                _ = try policy.check(TestRoutes.head("GET /v1/kv/a", fields), openPort: .init())
            } catch {
                return false
            }
            return true
        }
        for destination in ["script", "image", "style", "iframe", "object", "empty"] {
            #expect(!isAllowed("cross-site", destination) && !isAllowed("same-site", destination))
            #expect(isAllowed("same-origin", destination) && isAllowed("none", destination))
            #expect(isAllowed("cross-site", destination, ["Origin: https://app.example"]))
        }
        #expect(isAllowed("cross-site", "document"))
    }

    @Test func `a page can't point its own name at an open port`() {
        for host in [
            "evil.example:8001", "evil.example", "evil.example.:9", "127.0.0.1.evil.example",
            "evil.",
            "localhost.evil.example", "a.proxy.example", "1.2.3.4.e1", "evil.example:x",
        ] {
            #expect(!passes(host, from: nil) && !passes(host, from: "http://\(host)"), "\(host)")
        }
        for host in [
            "kraft-1:8001", "Proxy.example.", "[::ffff:10.0.0.1]:9", "localhost.", "10.0.0.1",
        ] {
            #expect(passes(host, from: nil), "\(host)")
        }
        #expect(passes("node.example:8001", from: "http://node.example:8001", openPort: nil))
        let policy = BrowserPolicy(hosts: ["node.example"])
        #expect(passes("NODE.example:8001", from: "http://node.example:8001", policy))
        #expect(
            passes("10.0.0.1:8001", from: nil, policy)
                && !passes("evil.example:8001", from: nil, policy))
    }
}

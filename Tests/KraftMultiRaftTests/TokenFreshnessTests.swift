import KraftMultiRaft
import Testing

/// Has the token "known", and takes all others but "nonsense" for ones that another node may have made.
private struct OneToken: ClusterTokens {
    let freshness = TokenFreshness(at: time(100))
    let faults: [String] = []

    func mayBeNew(_ token: String) -> Bool { token != "nonsense" }
}

private func time(_ seconds: Double) -> Instant { Instant(nanoseconds: UInt64(seconds * 1e9)) }

@Suite struct TokenFreshnessTests {
    @Test
    func `tokens count for nothing until they are read, and only for reads once they are stale`() {
        let freshness = TokenFreshness(at: time(100))
        func allowed(at seconds: Double) -> [AccessRole] {
            [.read, .write, .admin].filter { (try? freshness.check($0, at: time(seconds))) != nil }
        }
        #expect(allowed(at: 109) == [])
        #expect(allowed(at: 110) == [.read], "a node without a quorum serves reads")
        freshness.confirm(readAt: time(120))
        #expect(allowed(at: 129.9) == [.read, .write, .admin])
        #expect(allowed(at: 130) == [.read])
    }

    @Test func `an unknown token is called wrong only after a read that began later`() {
        let tokens = OneToken()
        let gate = AccessGate(isOptional: false, identify: { _ in nil }, check: nil, tokens: tokens)
        func answer(to token: String, at seconds: Double) -> String {
            switch gate.signIn(token, pausedSince: time(101), now: time(seconds)) {
            case .accepted: "accepted"
            case .paused: "paused"
            case .refused(let error): "\(error.code)"
            }
        }
        #expect(answer(to: "other", at: 101.3) == "unavailable")
        tokens.freshness.confirm(readAt: time(100.9))
        #expect(answer(to: "other", at: 101.3) == "paused")
        #expect(answer(to: "other", at: 104) == "unavailable")
        #expect(gate.failureCount == 0)
        #expect(answer(to: "nonsense", at: 101.3) == "unauthenticated")
        tokens.freshness.confirm(readAt: time(101.1))
        #expect(answer(to: "other", at: 101.6) == "unauthenticated")
        #expect(gate.failureCount == 2)
    }

    @Test func `each mix of settings has a sentence`() throws {
        let own = try #require(Protection(info: "http=a:1;auth=2;tls=1h"))
        func differences(_ info: String) -> [String]? {
            Protection(info: info).map { own.differences(to: $0, of: 3) }
        }
        #expect(differences(own.info) == [] && differences("http=a:1") == nil)
        #expect(
            differences("auth=0;tls=1h") == [
                "node 3 serves all data without tokens, and this node requires tokens"
            ])
        #expect(differences("auth=1;tls=1")?.count == 2)
        #expect(differences("auth=2;tls=1p")?.first?.contains("other ports") == true)
    }
}

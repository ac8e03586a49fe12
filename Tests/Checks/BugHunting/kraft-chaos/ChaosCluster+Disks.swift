import Foundation
import KraftHTTPClient
import KraftHarness

/// Does what an operator does who looks after the cluster's disks.
extension ChaosCluster {
    // MARK: Log output

    func logLength(_ node: Int) -> UInt64 {
        let attributes = try? FileManager.default.attributesOfItem(atPath: nodes.logFile(node))
        return (attributes?[.size] as? UInt64) ?? 0
    }

    /// What a node has logged since its log had this length. The log contains only warnings and
    /// errors.
    func words(of node: Int, from begin: UInt64) -> [String] {
        guard let handle = FileHandle(forReadingAtPath: nodes.logFile(node)) else { return [] }
        defer { try? handle.close() }
        try? handle.seek(toOffset: begin)
        let text = String(decoding: (try? handle.readToEnd()) ?? Data(), as: UTF8.self)
        return text.split(separator: "\n").map(String.init)
    }

    /// The last line that the node logged before it ended.
    func lastWord(_ node: Int) -> String {
        words(of: node, from: 0).last { $0.hasPrefix("kraft-node: ") } ?? ""
    }

    func waitForExit(_ node: Int, within limit: Duration) async -> Int32? {
        try? await nodes.process(node).waitForExit(limit)
    }

    // MARK: Health

    /// Whether every node is running and finds all its groups healthy.
    func areAllWell() async -> Bool {
        for node in 1...count {
            if await ailment(of: node) != nil { return false }
        }
        return true
    }

    /// Nil if the node is well.
    private func ailment(of node: Int) async -> String? {
        if let code = exitCode(node) { return "ended with \(code): \(lastWord(node))" }
        guard let (status, body) = try? await ask(.get, "/v1/health", of: node) else {
            return "no answer"
        }
        let isWell =
            status == 200 && body.contains(#""status":"healthy""#)
            && body.contains(#""total":\#(groups),"#)
        guard isWell else { return "\(status) \(body)" }
        // Until a damaged replica has been replaced, its group can't bear the loss of another node.
        guard let groups = try? await ask(.get, "/v1/groups", of: node).body else {
            return "no answer"
        }
        let isChanging = [
            #""joint":true"#, #""kind":"learner""#, #""state":"probe""#, #""state":"snapshot""#,
            #""state":"unreachable""#,
        ].contains { groups.contains($0) }
        return isChanging ? "a group's members are changing, or haven't been heard yet" : nil
    }

    /// Asks each node how it is.
    func failure(waitingFor what: String) async -> HarnessError {
        var states: [(node: Int, state: String)] = []
        for node in members { states.append((node, await ailment(of: node) ?? "healthy")) }
        return HarnessError(waitingFor: what, states)
    }

    /// What a node reports about groups whose data its log may have lost; nil if there are none.
    func damage(seenBy node: Int) async -> String? {
        guard let body = try? await ask(.get, "/v1/health", of: node).body else { return nil }
        let json = try? JSONSerialization.jsonObject(with: Data(body.utf8)) as? [String: Any]
        let reasons = json?["reasons"] as? [String] ?? []
        return reasons.first { $0.contains("is damaged on this node") }
    }

    func waitUntilWell(within limit: Duration) async throws {
        let deadline = ContinuousClock.now + limit
        while await !areAllWell() {
            guard ContinuousClock.now < deadline else {
                throw await failure(waitingFor: "all nodes to be healthy, for \(limit)")
            }
            try? await Task.sleep(for: .milliseconds(50))
        }
    }

    // MARK: Repair

    /// Follows the operations guide: the node leaves the cluster, its folder is emptied, it joins
    /// again and is added to its groups.
    func replaceFolder(of node: Int) async throws {
        kill(node)
        let other = node % count + 1
        try await insist("node \(node) to leave") {
            try await self.ask(
                .post, "/v1/cluster/leave?timeout_ms=8000", of: other,
                body: #"{"node_id":\#(node)}"#)
        }
        try? FileManager.default.removeItem(at: dataFolder(node))
        noteRejoined(node)
        await restart(node)
        try await insist("node \(node) to be a member") {
            try await self.ask(
                .post, "/v1/cluster/join", of: other,
                body: #"{"node_id":\#(node),"addr":"\#(self.nodes.peerAddress(node))"}"#)
        }
        for number in 0..<groups {
            try await insist("node \(node) to be a voter of kv-\(number)") {
                let path = "/v1/groups/kv-\(number)"
                let (status, body) = try await self.ask(.get, path, of: other)
                if status == 200, self.isVoter(node, in: body) { return (200, body) }
                _ = try await self.ask(
                    .post, path + "/members", of: other, body: #"{"add":[{"node":\#(node)}]}"#)
                return (0, "not yet")
            }
        }
    }

    private func isVoter(_ node: Int, in group: String) -> Bool {
        let json = try? JSONSerialization.jsonObject(with: Data(group.utf8)) as? [String: Any]
        let replicas = json?["replicas"] as? [[String: Any]] ?? []
        return replicas.contains { $0["node"] as? Int == node && $0["kind"] as? String == "voter" }
            && json?["joint"] as? Bool != true
    }

    /// Repeats a request until it succeeds.
    func insist(
        _ what: String, within limit: Duration = .seconds(60),
        _ ask: () async throws -> (status: Int, body: String)
    ) async throws {
        let deadline = ContinuousClock.now + limit
        var last = "no answer"
        while ContinuousClock.now < deadline {
            if let answer = try? await ask() {
                if answer.status == 200 { return }
                last = "\(answer.status) \(answer.body)"
            }
            try? await Task.sleep(for: .milliseconds(200))
        }
        throw await failure(waitingFor: "\(what), for \(limit); the last answer was \(last)")
    }
}

import Foundation
import KraftHarness
import Synchronization

/// Damages folders of nodes that are down, starts the nodes on them, and checks how they react. A
/// node either comes back by itself, or refuses with a clear message and comes back after its
/// folder was emptied and it has joined again. Only one disk is damaged at a time (two if they are
/// swapped), and the next one only when all nodes are well, so a majority of the disks is always
/// intact.
final class DiskNemesis: Nemesis {
    /// How a node reacted.
    private enum Answer {
        case cameBack
        /// It ended by itself, with this exit code and message.
        case refused(Int32, String)
        /// It is running, but the others don't let it in. The message is theirs or its own.
        case keptOut(String)
        /// It is running, but doesn't take part in groups whose data its log may have lost.
        case stoodAside(String)
        /// None of these.
        case wrong(String)
    }

    private struct State {
        var counts: [String: Int] = [:]
        var total = 0
        var failure: String?
    }

    private let cluster: ChaosCluster
    private let seed: UInt64
    private let state = Mutex(State())

    /// How long a node may take to come back.
    private static let timeLimit: Duration = HangLimit.step

    init(cluster: ChaosCluster, seed: UInt64) {
        self.cluster = cluster
        self.seed = seed
    }

    var total: Int { state.withLock { $0.total } }
    var failure: String? { state.withLock { $0.failure } }
    var summary: String {
        state.withLock { state in
            state.counts.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" }
                .joined(separator: ", ")
        }
    }

    func run(
        until end: ContinuousClock.Instant, whileTrue isWanted: @Sendable () -> Bool
    ) async {
        var random = SeededGenerator(seed: seed)
        // Every kind of fault occurs, in an order that the seed determines.
        var kinds: [DiskFault] = []
        while ContinuousClock.now < end, isWanted(), failure == nil {
            await pause(Int.random(in: 100...600, using: &random))
            if kinds.isEmpty { kinds = DiskFault.allCases.shuffled(using: &random) }
            let victim = Int.random(in: 1...cluster.count, using: &random)
            do {
                try await commit(kinds.removeLast(), victim, &random)
                try await cluster.waitUntilWell(within: HangLimit.step)
            } catch {
                state.withLock { $0.failure = "\(error)" }
            }
        }
    }

    private func pause(_ milliseconds: Int) async {
        try? await Task.sleep(for: .milliseconds(milliseconds))
    }

    private func count(_ fault: DiskFault, _ answer: String) {
        state.withLock {
            $0.counts["\(fault.rawValue): \(answer)", default: 0] += 1
            $0.total += 1
        }
    }

    // MARK: One fault

    private func commit(
        _ fault: DiskFault, _ victim: Int, _ random: inout SeededGenerator
    ) async throws {
        if fault == .swap { return try await swap(victim, &random) }
        if fault == .olderCopy { try await copy(victim) }
        await end(victim, &random)
        var what: String
        let folder = cluster.dataFolder(victim)
        switch fault {
        case .olderCopy:
            try FileManager.default.removeItem(at: folder)
            try FileManager.default.moveItem(at: copyFolder(victim), to: folder)
            what = "put an older copy of its folder back"
        case .wipe:
            try FileManager.default.removeItem(at: folder)
            what = "took its folder away"
        default:
            guard let done = try fault.spoil(folder, &random) else {
                await cluster.restart(victim)
                return
            }
            what = done
        }
        what = "node \(victim): \(what)"
        let begin = (1...cluster.count).map { cluster.logLength($0) }
        await cluster.restart(victim)
        try await see(fault, victim, what, logsFrom: begin)
    }

    private func end(_ node: Int, _ random: inout SeededGenerator) async {
        if Bool.random(using: &random) {
            cluster.kill(node)
        } else {
            await cluster.terminate(node)
        }
    }

    private func copyFolder(_ node: Int) -> URL {
        cluster.scratchFolder.appendingPathComponent("copy-\(node)")
    }

    /// Copies a node's folder while the node is down. Then the node runs for a while.
    private func copy(_ node: Int) async throws {
        cluster.kill(node)
        try FileManager.default.copyItem(at: cluster.dataFolder(node), to: copyFolder(node))
        await cluster.restart(node)
        try await cluster.waitUntilWell(within: HangLimit.step)
        await pause(300)
    }

    /// Swaps two folders. Both nodes must refuse, because the logs aren't theirs. Then each gets
    /// its own back.
    private func swap(_ first: Int, _ random: inout SeededGenerator) async throws {
        let second = first % cluster.count + 1
        let nodes = [first, second]
        for node in nodes { await end(node, &random) }
        try exchange(first, second)
        for node in nodes { await cluster.restart(node) }
        for node in nodes {
            guard let code = await cluster.waitForExit(node, within: HangLimit.step) else {
                throw HarnessError(
                    description: "node \(node) runs on the log of another node")
            }
            let word = cluster.lastWord(node)
            say(
                "  nodes \(first), \(second): swapped logs; "
                    + "node \(node) refused (\(code)): \(word)")
            guard code == 64 || code == 74 else {
                throw HarnessError(description: "node \(node) ended with \(code): \(word)")
            }
            cluster.kill(node)
        }
        try exchange(first, second)
        for node in nodes { await cluster.restart(node) }
        count(.swap, "refused")
    }

    private func exchange(_ first: Int, _ second: Int) throws {
        let logs = [first, second].map { cluster.dataFolder($0).appendingPathComponent("wal") }
        let aside = cluster.scratchFolder.appendingPathComponent("aside")
        try FileManager.default.moveItem(at: logs[0], to: aside)
        try FileManager.default.moveItem(at: logs[1], to: logs[0])
        try FileManager.default.moveItem(at: aside, to: logs[1])
    }

    // MARK: The node's reaction

    private func see(
        _ fault: DiskFault, _ node: Int, _ what: String, logsFrom begin: [UInt64]
    ) async throws {
        switch await answer(of: node, logsFrom: begin) {
        case .cameBack:
            let words =
                cluster.words(of: node, from: begin[node - 1]).first
                .map { ": \($0)" } ?? ""
            say("  \(what); it came back by itself\(words)")
            count(fault, "came back")
        case .refused(let code, let word):
            say("  \(what); it refused (\(code)): \(word)")
            count(fault, "refused")
            try await cluster.replaceFolder(of: node)
        case .keptOut(let word):
            say("  \(what); it was kept out: \(word)")
            count(fault, "kept out")
            try await cluster.replaceFolder(of: node)
        case .stoodAside(let word):
            say("  \(what); it stood aside: \(word)")
            count(fault, "stood aside")
            try await cluster.replaceFolder(of: node)
        case .wrong(let word):
            throw HarnessError(description: "\(what); \(word)")
        }
    }

    private func answer(of node: Int, logsFrom begin: [UInt64]) async -> Answer {
        let deadline = ContinuousClock.now + DiskNemesis.timeLimit
        var keptOutSince: ContinuousClock.Instant?
        var damagedSince: ContinuousClock.Instant?
        while ContinuousClock.now < deadline {
            if let code = cluster.exitCode(node) {
                let word = cluster.lastWord(node)
                guard code == 64 || code == 74, !word.isEmpty else {
                    return .wrong("it ended with \(code): \(word)")
                }
                return .refused(code, word)
            }
            if await cluster.areAllWell() { return .cameBack }
            if let word = word(on: node, logsFrom: begin) {
                // The message appears at the node's first attempt. Wait a little to see whether the
                // node gets in after all.
                let since = keptOutSince ?? ContinuousClock.now
                keptOutSince = since
                if ContinuousClock.now - since > .seconds(2) { return .keptOut(word) }
            }
            if let word = await cluster.damage(seenBy: node) {
                // If the others replace its replicas, they do so soon.
                let since = damagedSince ?? ContinuousClock.now
                damagedSince = since
                if ContinuousClock.now - since > .seconds(12) { return .stoodAside(word) }
            }
            await pause(50)
        }
        let words = cluster.words(of: node, from: begin[node - 1]).joined(separator: "; ")
        let failure = await cluster.failure(
            waitingFor: "it to come back or to say why not; it has logged: \(words)")
        return .wrong(failure.description)
    }

    /// Why a node isn't let in. The node that refuses the other one logs it.
    private func word(on node: Int, logsFrom begin: [UInt64]) -> String? {
        let others = (1...cluster.count).filter { $0 != node }
        for speaker in [node] + others {
            let word = cluster.words(of: speaker, from: begin[speaker - 1]).first { line in
                ["older copy", "lost its data folder", "another data folder"].contains {
                    line.contains($0)
                }
            }
            if let word { return "node \(speaker) says: \(word)" }
        }
        return nil
    }
}

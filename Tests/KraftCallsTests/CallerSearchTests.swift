import KraftCalls
import KraftTestKit
import Testing

/// Calls as a server's port makes them, with or without retries. Answers are lost, nodes refuse requests, sessions
/// end, leaders crash, and keys are locked and move.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class CallerSearch: @unchecked Sendable {
    /// By error; nil counts the commands that were applied.
    private(set) var counts: [KraftError.Code?: Int] = [:]
    /// Commands that the client has sent again in their session.
    private(set) var repetitions = 0
    private var random = SeededRandom(seed: 1)
    /// By account. Each gets one deposit.
    private var endings: [String: KraftError.Code?] = [:]
    private var readCount = 0

    func run(_ stage: CallStage) async throws {
        let (cluster, count) = (stage.cluster, 100)
        (random, endings, readCount) = (SeededRandom(seed: cluster.seed), [:], 0)
        disturbClient(stage)
        for number in 0..<count {
            await cluster.sleep(for: .milliseconds(random.number(in: 0...200)))
            let account = random.pick("a", "b", "x") + "\(number)"
            if random.chance(100) { moveKeys(of: account, stage) }
            if random.chance(30) { crashNode(stage) }
            if random.chance(200) { await lock(account, stage) }
            try call(
                account, on: stage.keyspace("accounts", on: random.pick(nil, cluster.anyNode)),
                stage)
        }
        await stage.wait(until: "all calls end") { endings.count == count && readCount == count }
        // Requests of lost connections may still arrive.
        await cluster.sleep(for: .seconds(4))
        for (account, code) in endings.sorted(by: { $0.key < $1.key }) {
            let allowed = code == nil ? 1...1 : code == .outcomeUnknown ? 0...1 : 0...0
            let balance = try await stage.accounts(on: 1).read(.balance(account))
            #expect(allowed.contains(balance), "seed \(cluster.seed), \(account)")
            counts[code, default: 0] += 1
        }
    }

    private func call(_ account: String, on accounts: CallStage.Accounts, _ stage: CallStage) throws
    {
        let (cluster, key) = (stage.cluster, Array(account.utf8))
        // A short timeout may end while the command is in flight.
        let timeout = Nanoseconds.milliseconds(random.chance(100) ? 10 : 2_000)
        let context: Comment = "seed \(cluster.seed), \(account)"
        let deadline = cluster.now + Duration(timeout) + .milliseconds(100)
        let write = ClosureCall { [self] outcome in
            #expect(!endings.keys.contains(account) && cluster.now < deadline, context)
            switch outcome {
            case .success(let done):
                #expect(Array(done.reply) == ByteWriter.bytes(of: 1), context)
                endings[account] = .some(nil)
            case .failure(let error): endings[account] = error.code
            }
        }
        write.keepsRetrying = random.chance(500)
        accounts.onLoop.propose(
            try #require(ByteWriter.bytes(of: CallAccounts.Deposit(account: account))), on: key,
            in: random.pick(.pooled, .pooledIfForwarded), timeout: timeout, write)
        let read = ClosureCall { [self] outcome in
            readCount += 1
            if case .failure(let error) = outcome { #expect(error.code == .unavailable, context) }
        }
        read.attempt.payload = try #require(
            ByteWriter.bytes(of: CallAccounts.Query.balance(account)))
        accounts.onLoop.read(key, .linearizable, timeout: timeout, read)
    }

    // MARK: Faults

    private func disturbClient(_ stage: CallStage) {
        var tags: Set<[UInt64]> = []
        stage.cluster.client.lossPermille = 200
        stage.intercept = { [self] request, send, reply in
            if case .propose(_, let session, let sequence, _) = request.work {
                if !tags.insert([session, sequence]).inserted { repetitions += 1 }
                if random.chance(20) {
                    return reply(NodeAnswer(KraftError(.sessionExpired, "ended")))
                }
            }
            guard random.chance(100) else { return send(reply) }
            reply(NodeAnswer(KraftError(random.pick(.notFound, .unavailable), "not now")))
        }
    }

    private func moveKeys(of account: String, _ stage: CallStage) {
        let (node, letter) = (stage.cluster.anyNode, Array(account.utf8)[0])
        let claims = stage.simulation.claims(on: node).filter {
            $0.group.string.hasPrefix("accounts")
        }
        guard let part = KeyPart(.key, from: [letter], to: [letter + 1]),
            let giver = claims.first(where: { part.isSubset(of: $0.part) }),
            let receiver = random.element(claims.filter { $0.group != giver.group })
        else { return }
        stage.simulation.give(
            part, of: giver.group.string, at: giver.epoch, to: receiver.group.string, on: node)
    }

    private func crashNode(_ stage: CallStage) {
        let (simulation, node) = (stage.simulation, stage.cluster.anyNode)
        guard stage.cluster.nodes.allSatisfy(simulation.isRunning) else { return }
        simulation.crash(node)
        simulation.after(.milliseconds(300)) { simulation.restart(node) }
    }

    /// Starts a transaction over two groups that changes nothing, and gives it time to lock the account.
    private func lock(_ account: String, _ stage: CallStage) async {
        let accounts = stage.accounts(on: stage.cluster.anyNode)
        Environment.spawn {
            _ = try? await accounts.transaction(
                ["k", account].map { .init(account: $0, amount: 0) })
        }
        await stage.cluster.sleep(for: .milliseconds(1))
    }
}

@Suite struct CallerSearchTests {
    @Test func `a command is applied once, or refused for good, or said to be unknown`() throws {
        let (search, seeds) = (CallerSearch(), SearchSize.current == .short ? 6 : 30)
        for seed in 1...UInt64(seeds) {
            try CallStage.run(seed: seed, search.run)
        }
        let (counts, repetitions) = (search.counts, search.repetitions)
        #expect(Set(counts.keys) == [nil, .outcomeUnknown, .unavailable], "\(counts)")
        #expect(counts[nil, default: 0] > 80 * seeds && repetitions > 4 * seeds, "\(counts)")
    }
}

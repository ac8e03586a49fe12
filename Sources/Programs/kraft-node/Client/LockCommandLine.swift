import ArgumentParser
import Foundation
import KraftBodies
import KraftMultiRaft
import KraftServer

/// `kraft-node lock`: runs a command while it holds a lock.
struct LockCommandLine: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "lock", abstract: "Runs a command while it holds a lock.",
        usage: "kraft-node lock <name> [<options>] -- <command> ...",
        discussion: """
            Example:
              kraft-node lock nightly -- ./report.sh

            The command gets the fencing token in KRAFT_LOCK_TOKEN. If the lock may be lost, the \
            command and its descendants get SIGTERM, and SIGKILL before another can have the lock; the \
            exit code is then 69. Otherwise it is the command's.
            """)

    /// A short wait also reveals a silent node behind a load balancer.
    private static let pollMilliseconds: UInt64 = 2_000

    @Argument(help: "The lock's name.") var name: String
    @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.")
    var command: [String] = []
    @Option(name: .customLong("ttl-ms"), help: "How long the lock outlives this process.")
    var ttlMilliseconds: UInt64 = 15_000
    @Option(
        name: .customLong("wait-ms"), help: "How long to wait for the lock. (default: no limit)")
    var waitMilliseconds: UInt64?
    @Option(help: "What others see as the holder. (default: this host's name)") var owner: String?
    @OptionGroup var options: ClientOptions

    private var ttl: Duration { .milliseconds(ttlMilliseconds) }

    /// The whole command, byte for byte. The parser gets only its first word.
    private var rawCommand: [RawArgument] {
        Array(RawArgument.all.drop { $0 != "lock" }.drop { $0 != "--" }.dropFirst())
    }

    func validate() throws {
        guard !command.isEmpty else { throw ValidationError("give a command after --") }
    }

    func run() async throws {
        // All requests share the client, which remembers the node that answers.
        let client: NodeClient = try options.client
        let grant: LockGrant = try await acquire(from: client)
        do {
            // A quarter of the ttl remains at the end of a grant.
            let process: LockedProcess = try LockedProcess(until: grant.end, grace: ttl / 8)
            let cluster: HTTPLocks = HTTPLocks(client: client, ttl: ttl, process: process)
            let lock: HeldLock = HeldLock(name, grant, ttl: ttl)
            let status: Int32 = try await lock.run(cluster) { [rawCommand] lock in
                guard let status = try await process.run(rawCommand, token: lock.token) else {
                    throw KraftError(
                        .lockLost, "the lock '\(lock.name)' may be lost, so its work was cancelled")
                }
                return status
            }
            LockedProcess.exit(like: status)
        } catch let error as KraftError {
            complain(error.message)
            throw error.code == .lockLost ? NodeExit.unreachable : ExitCode(127)
        }
    }

    private func acquire(from cluster: NodeClient) async throws -> LockGrant {
        // Over HTTP the name identifies the holder, so two of these commands must never share it.
        let suffix: String = String(UInt64.random(in: 0..<1 << 48), radix: 36)
        let owner: String = "\(owner ?? ProcessInfo.processInfo.hostName)#\(suffix)"
        let end: ContinuousClock.Instant? = waitMilliseconds.map {
            .now + .milliseconds(min($0, 1 << 40))
        }
        let retried: [ExitCode] = [
            NodeExit.conditionFailed, NodeExit.unreachable, NodeExit.outcomeUnknown,
        ]
        var rest: UInt64 { end?.timeLeft.wholeMilliseconds ?? .max }
        var client: NodeClient = cluster
        client.isRepeatable = true
        var round: UInt64 = 0
        // Nil until the first request has ended. A wrong address is reported without a wait.
        var isAddressRight: Bool?
        while true {
            var sent: ContinuousClock.Instant = .now
            let isLast: Bool = rest == 0 || isAddressRight == false
            client.extraMilliseconds = Int(min(rest, round))
            (client.hasDetailedExits, client.expectedExits) =
                isLast ? (options.hasDetailedExits, []) : (true, retried)
            // A node that waited on behalf of this process would grant the whole ttl even if it is silent.
            let asksToStay: Bool = round > 0 && !isLast
            do {
                let answer: NodeClient.Answer = try await client.send(
                    .post, HTTPLocks.path(name, "acquire")
                ) {
                    sent = .now
                    var request = AcquireRequest(
                        owner: owner, ttlMs: ttlMilliseconds, waitMs: min(rest, round)
                    )
                    if asksToStay { request.stayQueued = true }
                    return request.bytes
                }
                let grant: LockGrant = LockGrant(
                    token: try answer.json(LockToken.self).token, sent: sent, ttl: ttl)
                let isConfirmation: Bool = round == 0 && isAddressRight != nil
                if isConfirmation || grant.end.timeLeft > ttl / 2 { return grant }
                // After a wait or an election, only another request tells how long the grant lasts.
                (round, isAddressRight) = (0, true)
            } catch let exit as ExitCode where retried.contains(exit) && !isLast {
                if exit != NodeExit.unreachable {
                    client.isInDoubt = exit == NodeExit.outcomeUnknown
                }
                if exit == NodeExit.conditionFailed {
                    isAddressRight = true
                } else {
                    if isAddressRight == nil { isAddressRight = await client.reachesAnyNode() }
                    try await Task.sleep(for: .milliseconds(100))
                }
                if isAddressRight == true { round = LockCommandLine.pollMilliseconds }
            }
        }
    }
}

/// Renews and releases locks over HTTP, and tells the process of each renewal.
private struct HTTPLocks: LockRenewing {
    let client: NodeClient
    let ttl: Duration
    let process: LockedProcess

    static func path(_ name: String, _ action: String) -> String {
        "/v1/locks/\(PercentCoding.encode(name.utf8))/\(action)"
    }

    func renew(_ name: String, token: UInt64, timeout: Duration?) async throws -> Bool {
        let grant: LockGrant = LockGrant(token: token, sent: .now, ttl: ttl)
        do { try await send(name, "renew", token, timeout) } catch let exit as ExitCode {
            guard exit == NodeExit.conditionFailed else { throw exit }
            return false
        }
        process.extend(until: grant.end)
        return true
    }

    func release(_ name: String, token: UInt64, timeout: Duration?) async throws {
        try await send(name, "release", token, timeout)
    }

    private func send(_ name: String, _ action: String, _ token: UInt64, _ timeout: Duration?)
        async throws
    {
        var client: NodeClient = self.client
        (client.isQuiet, client.hasDetailedExits, client.isRepeatable) = (true, true, true)
        if let timeout {
            client.timeoutMilliseconds = max(
                1, min(client.timeoutMilliseconds, Int(timeout.wholeMilliseconds)))
        }
        _ = try await client.post(HTTPLocks.path(name, action), LockToken(token))
    }
}

import KraftMultiRaft
import KraftRedis
import KraftServer

/// Authenticates one connection and authorizes its commands, by asking the node's `AccessGate`. The
/// password of `AUTH` or `HELLO` is an access token. Loop-confined.
final class RedisTokens: RedisAuthorizer {
    static let missingToken = "NOAUTH Authentication required."

    private let gate: AccessGate
    private let port: ServicePort
    private let socket: PortSocket
    // Unchecked: accesses can't overlap, and each command makes several.
    @exclusivity(unchecked) private var identity: AccessIdentity?
    @exclusivity(unchecked) private(set) var isPausing = false
    /// When the client showed the token that is being looked up.
    private var pausedSince: Instant?
    /// The error for an `AUTH` or `HELLO` whose token this node can't verify now. The token may be
    /// valid, so the client isn't told that its password is wrong.
    @exclusivity(unchecked) private var verificationError: KraftError?
    /// Since when the client has lacked a valid token. Nil if it has one or needs none.
    @exclusivity(unchecked) private var unauthenticatedSince: UInt64?
    private var unauthenticatedBytes = 0
    /// Called when a token can be looked up again.
    var whenPauseEnds: () -> Void = {}

    init(_ gate: AccessGate, _ port: ServicePort, _ socket: PortSocket) {
        (self.gate, self.port, self.socket) = (gate, port, socket)
        unauthenticatedSince = gate.isOptional ? nil : port.now
        socket.setUnauthenticated(!gate.isOptional)
    }

    /// Counts received bytes. Returns false if an unauthenticated client has sent too many.
    func allows(byteCount: Int) -> Bool {
        guard unauthenticatedSince != nil else { return true }
        unauthenticatedBytes += byteCount
        return unauthenticatedBytes <= AccessGate.unauthenticatedLimitBytes
    }

    /// Whether the client has been unauthenticated for too long. Also notices that a token is no
    /// longer valid, so call this regularly.
    func isOverdue(now: UInt64) -> Bool {
        if unauthenticatedSince == nil, !(identity?.isValid ?? gate.isOptional) {
            (unauthenticatedSince, unauthenticatedBytes) = (now, 0)
            socket.setUnauthenticated(true)
        }
        return unauthenticatedSince.map {
            now - min(now, $0) > AccessGate.unauthenticatedLimitNanoseconds
        }
            ?? false
    }

    /// The name of the client's token; nil if it has shown none.
    var name: String? { identity?.name }

    /// Whether both clients have shown the same token, or both none. Names can't tell, because two
    /// tokens may have the same name.
    func hasSameToken(as other: RedisTokens) -> Bool { identity === other.identity }

    // MARK: RedisAuthorizer

    func signIn(_ token: [UInt8]) -> Bool? {
        guard !isPausing else { return nil }
        let answer = gate.signIn(String(decoding: token, as: UTF8.self), pausedSince: pausedSince)
        pausedSince = nil
        switch answer {
        case .accepted(let found):
            (identity, unauthenticatedSince) = (found, nil)
            socket.setUnauthenticated(false)
            return true
        case .refused(let error):
            // The stream asks `refusal` next, unless the password is wrong.
            verificationError = error.code == .unavailable ? error : nil
            return verificationError != nil
        case .paused(let since):
            (isPausing, pausedSince) = (true, since)
            port.after(milliseconds: AccessGate.pauseMilliseconds) { [self] in
                isPausing = false
                whenPauseEnds()
            }
            return nil
        }
    }

    func signOut() { identity = nil }

    func refusal(of command: RedisCommand?, _ reader: borrowing RedisReader) -> String? {
        if verificationError != nil { return verificationError.take().map(RedisTokens.text) }
        guard let (role, reach) = command.map(\.needs) ?? (.read, .nothing) else { return nil }
        do throws(KraftError) {
            // `SCRIPT FLUSH` also removes other clients' scripts, so it needs write access to all
            // keys. So does `SLOWLOG RESET`.
            let isFlush =
                reader.count > 1
                && (command == .script && reader.word(1) == "flush"
                    || command == .slowlog && reader.word(1) == "reset")
            let role = isFlush ? .write : role
            let reach = isFlush ? .allKeys : reach
            guard let identity = try gate.admit(identity, as: role) else { return nil }
            guard reach == .arguments, let keys = command?.keys else {
                try check(identity, role, reach == .allKeys ? .all : .none)
                return nil
            }
            let end = keys.last < 0 ? reader.count : min(keys.last + 1, reader.count)
            for index in stride(from: keys.first, to: end, by: keys.step) {
                try check(identity, role, .one(reader[index]))
            }
            return nil
        } catch {
            return identity == nil ? RedisTokens.missingToken : RedisTokens.text(error)
        }
    }

    func refusal(ofKey key: [UInt8], isWrite: Bool) -> String? {
        let role: AccessRole = isWrite ? .write : .read
        do throws(KraftError) {
            if let identity = try gate.admit(identity, as: role) {
                try check(identity, role, .one(key))
            }
            return nil
        } catch {
            return RedisTokens.text(error)
        }
    }

    /// The Redis error for a refusal. `unavailable` becomes `LOADING`, after which clients retry.
    private static func text(_ error: KraftError) -> String {
        switch error.code {
        case .unauthenticated: "NOAUTH \(error.message)"
        case .unavailable: "LOADING \(error.message)"
        default: "NOPERM \(error.message)"
        }
    }

    var hidesKeys: Bool { identity.map(gate.looksAtKeys) ?? false }

    func shows(_ key: UnsafeRawBufferPointer) -> Bool {
        guard let identity else { return gate.isOptional }
        return (try? check(identity, .read, .one(Array(key)))) != nil
    }

    private func check(
        _ identity: AccessIdentity, _ role: AccessRole, _ keys: AccessRequest.Keys
    ) throws(KraftError) {
        try gate.check(identity, AccessRequest(role, keys, in: KeyValueService.keyspace))
    }
}

extension RedisCommand {
    /// Which keys a command shows or changes.
    enum Reach { case nothing, arguments, allKeys }

    /// The access that the command needs; nil if it needs no token. The switch has no `default`, so
    /// that no command can be forgotten.
    var needs: (role: AccessRole, reach: Reach)? {
        switch self {
        case .auth, .quit, .reset: nil
        case .client, .command, .echo, .hello, .info, .ping, .select, .time, .readonly, .readwrite,
            .discard, .exec, .multi, .unwatch, .config, .acl, .role, .wait:
            (.read, .nothing)
        // A script's keys are checked one by one, when it uses them.
        case .eval, .evalsha, .script: (.read, .nothing)
        // The keys that a scan finds are checked one by one.
        case .keys, .scan: (.read, .nothing)
        case .dbsize, .randomkey, .slowlog: (.read, .allKeys)
        case .flushall, .flushdb: (.write, .allKeys)
        case .exists, .expiretime, .get, .getrange, .mget, .pexpiretime, .pttl, .strlen, .substr,
            .touch, .ttl, .type, .watch, .memory, .object:
            (.read, .arguments)
        case .append, .decr, .decrby, .del, .delifeq, .expire, .expireat, .getdel, .getex, .getset,
            .incr, .incrby, .incrbyfloat, .mset, .msetnx, .persist, .pexpire, .pexpireat, .psetex,
            .set, .setex, .setnx, .setrange, .unlink, .copy, .rename, .renamenx:
            (.write, .arguments)
        }
    }
}

import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// The store operation that an HTTP request on a key asks for, parsed from its route, parameters
/// and body.
enum KeyRequest: Equatable {
    case read(KeyValueStore.Key, ReadConsistency)
    case write(KeyValueStore.Command)
    case guardedWrite(GuardedCommand)

    var key: KeyValueStore.Key {
        switch self {
        case .read(let key, _): key
        case .write(let command): command.key
        case .guardedWrite(let guarded): guarded.command.key
        }
    }

    /// - `condition`: a write's condition on the key's version. Nil if there is none, or if
    ///   `if_version` expresses it.
    init(
        _ action: KeyAction, _ key: KeyValueStore.Key, _ parameters: QueryParameters, body: [UInt8],
        condition: VersionCondition? = nil
    ) throws(HTTPFault) {
        switch action {
        case .get: self = .read(key, try KeyRequest.consistency(parameters))
        case .put:
            self = .write(
                .put(
                    key, value: body, ifVersion: try KeyRequest.version(parameters),
                    expiry: try KeyRequest.expiry(parameters)))
        case .delete: self = .write(.delete(key, ifVersion: try KeyRequest.version(parameters)))
        case .append: self = .write(.append(key, value: body))
        case .increment: self = .write(.increment(key, by: try parameters.signed("by") ?? 1))
        }
        if let condition, case .write(let command) = self {
            self = .guardedWrite(GuardedCommand(command, if: condition))
        }
    }

    private static func version(_ parameters: QueryParameters) throws(HTTPFault) -> LogIndex? {
        try parameters.unsigned("if_version").map { LogIndex($0) }
    }

    private static func expiry(
        _ parameters: QueryParameters
    ) throws(HTTPFault) -> KeyValueStore.Expiry {
        guard let time = try parameters.unsigned("ttl_ms") else { return .never }
        guard time > 0 else { throw .badRequest("ttl_ms: must be at least 1") }
        guard time <= KeyValueStore.timeToLiveLimitMilliseconds else {
            throw .badRequest(
                "ttl_ms: must be at most \(KeyValueStore.timeToLiveLimitMilliseconds)")
        }
        return .after(milliseconds: time)
    }

    private static func consistency(
        _ parameters: QueryParameters
    ) throws(HTTPFault) -> ReadConsistency {
        let milliseconds = try parameters.unsigned("max_staleness_ms")
        guard milliseconds ?? 0 <= stalenessLimitMilliseconds else {
            throw .badRequest("max_staleness_ms: must be at most \(stalenessLimitMilliseconds)")
        }
        let bound = Int64(milliseconds ?? stalenessDefaultMilliseconds)
        switch parameters["consistency"] {
        // Linearizable and lease reads satisfy any bound on staleness.
        case nil, "linearizable": return .linearizable
        case "lease": return .lease
        case "local" where milliseconds == nil: return .local
        case "local", "bounded": return .bounded(.milliseconds(bound))
        default: throw .badRequest("consistency: must be linearizable, lease, bounded or local")
        }
    }

    static let stalenessDefaultMilliseconds: UInt64 = 5_000
    static let stalenessLimitMilliseconds: UInt64 = 3_600_000

    // MARK: Answers

    /// The answer to a write that was applied at `index`.
    static func answer(
        _ reply: KeyValueStore.Reply, group: GroupName, index: LogIndex
    ) throws(HTTPFault) -> HTTPAnswer {
        var members: [JSON.Member] = [
            .init(name: "group", value: .string(group.string)),
            .init(name: "index", value: .unsigned(index.rawValue)),
        ]
        func add(_ name: String, _ value: JSON) { members.append(.init(name: name, value: value)) }
        var written: LogIndex?
        func add(_ version: LogIndex) {
            add("version", .unsigned(version.rawValue))
            written = version
        }
        switch reply {
        case .written(let version): add(version)
        case .deleted(let existed): add("existed", .bool(existed))
        case .appended(let version, let length):
            add(version)
            add("length", .unsigned(length))
        case .incremented(let version, let value):
            add(version)
            add("value", .integer(value))
        case .expirySet(let isSet): add("set", .bool(isSet))
        case .conflict(let conflict):
            var fault = HTTPFault.inGroup(group, .conflict, words(for: conflict))
            if case .version(let actual) = conflict { fault.version = actual }
            throw fault
        case .locked:
            // This happens only in a session. The session has recorded this reply for the sequence
            // number, so a retry needs another number.
            var fault = HTTPFault.inGroup(
                group, .conflict,
                "a transaction had locked the key: send the write again with a new sequence")
            fault.reason = .locked
            throw fault
        case .tooLarge:
            throw .inGroup(
                group, .tooLarge,
                "value: would be over \(KeyValueStore.valueSizeLimitBytes) bytes")
        }
        var answer = HTTPAnswer.json(.object(members))
        if let written { answer.addTag(written) }
        return answer
    }

    static func words(for conflict: KeyValueStore.Conflict) -> String {
        switch conflict {
        case .version(.zero): "if_version: the key has no value"
        case .version(let actual): "if_version: the key's version is \(actual)"
        case .notANumber: "the value is not a decimal signed 64-bit number"
        case .overflow: "the sum doesn't fit into 64 bits"
        }
    }

    /// The answer to a read; `index` is the index that the node had applied.
    static func answer(
        _ answer: KeyValueStore.Answer, group: GroupName, index: LogIndex
    ) throws(HTTPFault) -> HTTPAnswer {
        guard case .value(let value, let version) = answer else {
            throw .inGroup(group, .notFound, "the key has no value")
        }
        var found = HTTPAnswer(
            headers: [
                .init(name: "Content-Type", value: "application/octet-stream"),
                .init(name: "Kraft-Group", value: group.string),
                .init(name: "Kraft-Index", value: "\(index)"),
                .init(name: "Kraft-Version", value: "\(version)"),
            ], body: value)
        found.addTag(version)
        return found
    }
}

extension HTTPAnswer {
    /// The answer to a write whose reply is still encoded.
    init(_ reply: UnsafeRawBufferPointer, group: GroupName, index: LogIndex) {
        var reader = ByteReader(reply)
        do throws(HTTPFault) {
            guard let reply = try? KeyValueStore.Reply(from: &reader) else {
                // The command has been applied, so the error must not promise that it had no
                // effect.
                throw .inGroup(group, .outcomeUnknown, "applied, but its reply can't be read")
            }
            self = try KeyRequest.answer(reply, group: group, index: index)
        } catch {
            self = .fault(error)
        }
    }
}

extension HTTPFault {
    /// Converts the error of a request on a key into an HTTP fault.
    static func ofKey(_ error: KraftError, address: (NodeID) -> String?) -> HTTPFault {
        var fault = HTTPFault(error, address: address)
        // A conflict with the key's value arrives as a reply. As an error, `conflict` means that
        // the nodes disagree about how the cluster or the group was bootstrapped.
        if error.code == .conflict { fault.reason = .divided }
        return fault
    }
}

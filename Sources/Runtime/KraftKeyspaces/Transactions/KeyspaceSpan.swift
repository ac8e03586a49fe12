/// Routes the keys of one transaction, which may belong to several keyspaces. Loop-confined.
///
/// The coordinator of the two-phase commit works with one flat set of keys. So a key of another
/// keyspace is *qualified*: it is encoded as `TransactionMark`, the length of the keyspace's name
/// (1 byte), the name, and the key.
///
/// The coordinator names keys relative to the first keyspace. Before a command goes to a group,
/// `command(_:for:)` rewrites it, so that the keys of that group's keyspace are plain and all other
/// keys are qualified. Groups never interpret qualified keys. They only store them in locks and
/// decisions, for whoever has to finish the transaction.
struct KeyspaceSpan: KeyOwners {
    /// The lane (the caller's copy of a routing table) of the unqualified keys.
    private let home: Lane
    /// One lane for each keyspace. Empty if there is only `home`.
    private let lanes: [Lane]

    /// Requires at least one lane.
    init(_ lanes: some Collection<Lane>) {
        home = lanes[lanes.startIndex]
        self.lanes = lanes.count > 1 ? Array(lanes) : []
    }

    /// Whether the transaction spans several keyspaces.
    var isWide: Bool { !lanes.isEmpty }

    func route(_ key: [UInt8]) -> Route {
        let (lane, key) = resolve(key)
        lane.update()
        return lane.router.route(key)
    }

    func lane(of group: GroupName) -> Lane {
        guard isWide else { return home }
        if let lane = lanes.first(where: { $0.router.epoch(of: group) != nil }) { return lane }
        // A router drops groups that were merged away.
        return lanes.first { $0.table.isNamed(group) } ?? home
    }

    /// Rewrites a command's keys for the groups of `lane`: keys of that keyspace become plain, and
    /// all other keys become qualified.
    func command(_ command: TransactionCommand, for lane: Lane) -> TransactionCommand {
        guard lane !== home else { return command }
        return command.renamingKeys { name in
            let (owner, key) = resolve(name.bytes)
            let renamed = owner === lane ? key : KeyspaceSpan.qualified(key, by: owner.table.name)
            // Only a third-party client sends keys that are too long to qualify. Such a key locks
            // nothing in this group.
            return KeyBytes(renamed) ?? name
        }
    }

    func payload(of command: TransactionCommand, for lane: Lane) -> [UInt8] {
        var writer = ByteWriter(capacity: 256)
        self.command(command, for: lane).encode(into: &writer)
        return writer.bytes
    }

    /// Returns the keyspace that a key belongs to, and the key without its qualifier.
    func resolve(_ name: [UInt8]) -> (Lane, [UInt8]) {
        guard isWide, let (keyspace, key) = KeyspaceSpan.parts(of: name),
            let lane = lanes.first(where: { $0.table.name == keyspace })
        else { return (home, name) }
        return (lane, key)
    }

    static func qualified(_ key: [UInt8], by keyspace: String) -> [UInt8] {
        var writer = ByteWriter()
        TransactionMark.write(to: &writer)
        writer.write(UInt8(keyspace.utf8.count))
        return writer.bytes + keyspace.utf8 + key
    }

    /// Splits a qualified key into its keyspace and plain key. Nil if the key isn't qualified.
    static func parts(of name: [UInt8]) -> (keyspace: String, key: [UInt8])? {
        let start = TransactionMark.byteCount + 1
        guard name.count > start, name.withUnsafeBytes({ TransactionMark.begins($0) }),
            case let end = start + Int(name[start - 1]), end < name.count
        else { return nil }
        return (String(decoding: name[start..<end], as: UTF8.self), Array(name[end...]))
    }
}

extension KeyBytes {
    /// The keyspace of a qualified key; nil for a plain key.
    package var keyspace: String? { KeyspaceSpan.parts(of: bytes)?.keyspace }
    /// The key as its own keyspace names it.
    package var plain: KeyBytes {
        KeyspaceSpan.parts(of: bytes).flatMap { KeyBytes($0.key) } ?? self
    }
}

extension TransactionLeftover {
    /// The other keyspaces in which the attempt has keys, as far as this group knows.
    package var otherKeyspaces: [String] {
        var keys = [head.primary]
        if case .decision(_, let open) = self { keys += open }
        return Set(keys.compactMap(\.keyspace)).sorted()
    }
}

extension TransactionCommand {
    /// All keys that the command names. The keyspace is nil for keys of the group's own keyspace.
    package var namedKeys: [(keyspace: String?, key: [UInt8])] {
        var all: [(keyspace: String?, key: [UInt8])] = []
        _ = renamingKeys { name in
            let parts = KeyspaceSpan.parts(of: name.bytes)
            all.append((parts?.keyspace, parts?.key ?? name.bytes))
            return name
        }
        return all
    }

    fileprivate func renamingKeys(_ rename: (KeyBytes) -> KeyBytes) -> TransactionCommand {
        func renamed(_ head: TransactionHead) -> TransactionHead {
            TransactionHead(id: head.id, primary: rename(head.primary), deadline: head.deadline)
        }
        func renamed(_ share: Transaction) -> Transaction {
            var result = Transaction()
            (result.needsReplies, result.allowsBulk) = (share.needsReplies, share.allowsBulk)
            for each in share.conditions { result.require(rename(each.key), version: each.version) }
            for step in share.steps { result.add(step.command, on: rename(step.key)) }
            return result
        }
        return switch self {
        case .atomic(let share): .atomic(renamed(share))
        case .prepare(let head, let share): .prepare(renamed(head), renamed(share))
        case .decide(let head, let others, let share):
            .decide(renamed(head), others: others.map(rename), renamed(share))
        case .conclude(let head, let keys, let reply):
            .conclude(renamed(head), locked: keys.map(rename), reply)
        case .enlist(let head, let keys): .enlist(renamed(head), keys.map(rename))
        case .refuse(let head): .refuse(renamed(head))
        case .finish(let id, let isCommitted, let keys):
            .finish(id, isCommitted: isCommitted, keys.map(rename))
        case .settle, .seal: self
        }
    }
}

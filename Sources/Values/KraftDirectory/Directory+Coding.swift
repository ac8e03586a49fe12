import KraftMachines
import KraftRouting
import RaftCore

// The binary encoding of the directory (the cluster's replicated metadata), and of its commands and
// replies. These bytes stay in the log and the snapshots of the group `kraft.directory`, so later
// releases must still read them. Each enum is written as a tag byte, followed by the values of its
// case. CompactCoding.swift has the encodings of numbers, names and lists.

/// A snapshot: the whole table, written as its changes since version 0, and then the plans.
/// `arrivingTable` follows unless it is empty.
extension Directory: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        table.changes(since: Epoch(0)).encode(into: &writer)
        writer.write(list: Array(plans)) { writer, plan in
            writer.write(compact: plan.id.rawValue)
            plan.goal.encode(into: &writer)
            writer.write(optional: plan.outcome) { $1.encode(into: &$0) }
        }
        if !arrivingTable.isEmpty { writer.write(compact: arrivingTable) }
    }

    /// Decodes a snapshot. Throws for a state that no sequence of commands leads to.
    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let changes = try DirectoryChanges(from: &reader)
        var table = DirectoryTable()
        guard changes.from == Epoch(0), table.take(changes) else { throw ByteReader.Malformed() }
        let limit = DirectoryLimits.runningPlans + DirectoryLimits.endedPlans
        let plans = try reader.readList(upTo: limit) { reader throws(ByteReader.Malformed) in
            var plan = Plan(id: PlanID(try reader.readCompact()), goal: try Goal(from: &reader))
            plan.outcome = try reader.readOptional { reader throws(ByteReader.Malformed) in
                try Plan.Outcome(from: &reader)
            }
            return plan
        }
        guard let directory = Directory(table, plans) else { throw ByteReader.Malformed() }
        self = directory
        guard reader.remaining > 0 else { return }
        arrivingTable = try reader.readBytes(upTo: reader.remaining)
        guard !arrivingTable.isEmpty else { throw ByteReader.Malformed() }
    }
}

extension Goal: BinaryCodable {
    private enum Tag: UInt8 {
        case split = 1
        case merge, move, migrate, copies, leave, maintenance, rebalance
        case create, createKeyspace, deleteKeyspace
    }

    package func encode(into writer: inout ByteWriter) {
        func begin(_ tag: Tag) { writer.write(tag.rawValue) }
        switch self {
        case .split(let group, let position, let new):
            begin(.split)
            writer.write(group)
            writer.write(optional: position) { $0.write(compact: $1) }
            writer.write(new)
        case .merge(let giver, let receiver):
            begin(.merge)
            writer.write(giver)
            writer.write(receiver)
        case .move(let part, let giver, let receiver):
            begin(.move)
            writer.write(part)
            writer.write(giver)
            writer.write(receiver)
        case .migrate(let group, let from, let to):
            begin(.migrate)
            writer.write(group)
            writer.write(from)
            writer.write(to)
        case .copies(let group, let count):
            begin(.copies)
            writer.write(group)
            writer.write(compact: max(0, count))
        case .leave(let node):
            begin(.leave)
            writer.write(node)
        case .maintenance(let node):
            begin(.maintenance)
            writer.write(node)
        case .rebalance: begin(.rebalance)
        case .create(let name, let part, let parent, let replicas):
            begin(.create)
            writer.write(name)
            writer.write(part)
            writer.write(parent)
            writer.write(replicas)
        case .createKeyspace(let keyspace):
            begin(.createKeyspace)
            keyspace.encode(into: &writer)
        case .deleteKeyspace(let name):
            begin(.deleteKeyspace)
            writer.write(name)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let tag = Tag(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        switch tag {
        case .split:
            let group = try reader.readName()
            let position = try reader.readOptional { reader throws(ByteReader.Malformed) in
                try reader.readBytes(upTo: RoutingLimits.borderBytes)
            }
            self = .split(group, at: position, into: try reader.readName())
        case .merge: self = .merge(try reader.readName(), into: try reader.readName())
        case .move:
            let part = try reader.readPart()
            self = .move(part, from: try reader.readName(), to: try reader.readName())
        case .migrate:
            let group = try reader.readName()
            self = .migrate(group, from: try reader.readNode(), to: try reader.readNode())
        case .copies:
            let group = try reader.readName()
            self = .copies(group, try reader.readCompact(upTo: Membership.memberLimit))
        case .leave: self = .leave(try reader.readNode())
        case .maintenance: self = .maintenance(try reader.readNode())
        case .rebalance: self = .rebalance
        case .create:
            self = .create(
                try reader.readName(), try reader.readPart(), from: try reader.readName(),
                on: try reader.readNodes())
        case .createKeyspace: self = .createKeyspace(try NewKeyspace(from: &reader))
        case .deleteKeyspace: self = .deleteKeyspace(try reader.readName())
        }
    }
}

extension Plan.Outcome {
    func encode(into writer: inout ByteWriter) {
        switch self {
        case .done: writer.write(UInt8(1))
        case .cancelled: writer.write(UInt8(2))
        case .failed(let reason):
            writer.write(UInt8(3))
            writer.write(compact: reason)
        }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch try reader.read(UInt8.self) {
        case 1: self = .done
        case 2: self = .cancelled
        case 3: self = .failed(try reader.readText(upTo: DirectoryLimits.messageBytes))
        default: throw ByteReader.Malformed()
        }
    }
}

extension DirectoryCommand: BinaryCodable {
    private enum Kind: UInt8 {
        case join = 1
        case setMode, setPolicy, createKeyspace, createGroup, removeGroup, publish, setHome, begin,
            end, renew, publishKeepingPins, setKeyspace, foundKeyspace, removeKeyspace, pin
        case endFounding
    }

    package func encode(into writer: inout ByteWriter) {
        func begin(_ kind: Kind) { writer.write(kind.rawValue) }
        switch self {
        case .join(let node):
            begin(.join)
            node.encode(into: &writer)
        case .setMode(let node, let mode):
            begin(.setMode)
            writer.write(node)
            writer.write(mode.rawValue)
        case .setPolicy(let policy):
            begin(.setPolicy)
            policy.encode(into: &writer)
        case .createKeyspace(let keyspace, let groups, let copies):
            begin(.createKeyspace)
            keyspace.encode(into: &writer)
            writer.write(list: groups) { $1.encode(into: &$0) }
            writer.write(compact: max(0, copies))
        case .createGroup(let group, let copies):
            begin(.createGroup)
            group.encode(into: &writer)
            writer.write(compact: max(0, copies))
        case .removeGroup(let name, let id):
            begin(.removeGroup)
            writer.write(name)
            writer.write(id)
        case .publish(let groups, let isPinned), .publishKeepingPins(let groups, let isPinned):
            if case .publish = self { begin(.publish) } else { begin(.publishKeepingPins) }
            writer.write(list: groups) { $1.encode(into: &$0) }
            writer.write(flag: isPinned)
        case .renew(let name, let id, let incarnation):
            begin(.renew)
            writer.write(name)
            writer.write(id)
            writer.write(compact: incarnation)
        case .setHome(let name, let home):
            begin(.setHome)
            writer.write(name)
            writer.write(compact: home)
        case .begin(let goal):
            begin(.begin)
            goal.encode(into: &writer)
        case .end(let plan, let outcome):
            begin(.end)
            writer.write(compact: plan.rawValue)
            outcome.encode(into: &writer)
        case .setKeyspace(let name, let settings):
            begin(.setKeyspace)
            writer.write(name)
            settings.encode(into: &writer)
        case .foundKeyspace(let keyspace, let founders):
            begin(.foundKeyspace)
            keyspace.encode(into: &writer)
            writer.write(list: founders) { $0.write($1) }
        case .endFounding(let name):
            begin(.endFounding)
            writer.write(name)
        case .removeKeyspace(let name):
            begin(.removeKeyspace)
            writer.write(name)
        case .pin(let name, let anchors):
            begin(.pin)
            writer.write(name)
            writer.write(compact: anchors)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        func groups(_ reader: inout ByteReader) throws(ByteReader.Malformed) -> [GroupDescriptor] {
            try reader.readList(upTo: DirectoryLimits.groups) {
                reader throws(ByteReader.Malformed) in
                try GroupDescriptor(from: &reader)
            }
        }
        guard let kind = Kind(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        switch kind {
        case .join: self = .join(try NodeRecord(from: &reader))
        case .setMode: self = .setMode(try reader.readNode(), try reader.readMode())
        case .setPolicy: self = .setPolicy(try PlacementPolicy(from: &reader))
        case .createKeyspace:
            let keyspace = try KeyspaceRecord(from: &reader)
            self = .createKeyspace(
                keyspace, try groups(&reader), copies: try reader.readCompact(upTo: 255))
        case .createGroup:
            let group = try GroupDescriptor(from: &reader)
            self = .createGroup(group, copies: try reader.readCompact(upTo: 255))
        case .removeGroup: self = .removeGroup(try reader.readName(), try reader.readGroupID())
        case .publish:
            let groups = try groups(&reader)
            self = .publish(groups, isPinned: try reader.readBit())
        case .publishKeepingPins:
            let groups = try groups(&reader)
            self = .publishKeepingPins(groups, isPinned: try reader.readBit())
        case .renew:
            let name = try reader.readName()
            let id = try reader.readGroupID()
            self = .renew(name, id, incarnation: try reader.readCompact())
        case .setHome:
            let name = try reader.readName()
            self = .setHome(name, try reader.readText(upTo: DirectoryLimits.datacenterBytes))
        case .begin: self = .begin(try Goal(from: &reader))
        case .end:
            let plan = PlanID(try reader.readCompact())
            self = .end(plan, try Plan.Outcome(from: &reader))
        case .setKeyspace:
            self = .setKeyspace(try reader.readName(), try KeyspaceSettings(from: &reader))
        case .foundKeyspace:
            let keyspace = try NewKeyspace(from: &reader)
            let founders = try reader.readList { reader throws(ByteReader.Malformed) in
                try reader.readNodes()
            }
            self = .foundKeyspace(keyspace, founders: founders)
        case .endFounding: self = .endFounding(try reader.readName())
        case .removeKeyspace: self = .removeKeyspace(try reader.readName())
        case .pin: self = .pin(try reader.readName(), anchors: try reader.readCompact(upTo: .max))
        }
    }
}

/// The first byte is 0 for `done`. Any other first byte is the code of a refusal.
extension DirectoryReply: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .done(let version):
            writer.write(UInt8(0))
            writer.write(version)
        case .refused(let refusal):
            writer.write(refusal.code.rawValue)
            writer.write(compact: refusal.message)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let kind = try reader.read(UInt8.self)
        if kind == 0 {
            self = .done(at: try reader.readEpoch())
        } else {
            guard let code = Refusal.Code(rawValue: kind) else { throw ByteReader.Malformed() }
            self = .refused(Refusal(code, try reader.readText(upTo: 4_096)))
        }
    }
}

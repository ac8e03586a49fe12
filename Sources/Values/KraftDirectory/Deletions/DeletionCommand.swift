import KraftMachines
import KraftRouting
import RaftCore

/// An entry of the directory's log that begins or advances a `Deletion`.
///
/// Each step names its plan, so a step that arrives late has no effect on a later keyspace.
package struct DeletionCommand: Hashable, Sendable {
    enum Step: Hashable, Sendable {
        /// Begins the plan unless it is running, and cancels the keyspace's creation.
        case begin(firstEpoch: Epoch?, isForced: Bool)
        case noteSeal(PlanID)
        /// Removes the keyspace and its groups from the table.
        case remove(PlanID, [Deletion.Quorum])
        /// Removes the record, and so frees the name.
        case release(PlanID)
        /// Like `begin`, also for a keyspace that isn't listed because it waits for nodes to open it.
        case beginUnlisted(isForced: Bool)
    }

    package let keyspace: GroupName
    let step: Step

    /// - Parameter firstEpoch: That of the keyspace to delete; nil for whichever has the name.
    package static func begin(_ keyspace: GroupName, firstEpoch: Epoch? = nil, isForced: Bool)
        -> DeletionCommand
    {
        DeletionCommand(
            keyspace: keyspace, step: .begin(firstEpoch: firstEpoch, isForced: isForced))
    }

    /// The command that takes this one's place if the keyspace waits for nodes; nil if none does.
    package var forWaitingKeyspace: DeletionCommand? {
        guard case .begin(nil, let isForced) = step else { return nil }
        return DeletionCommand(keyspace: keyspace, step: .beginUnlisted(isForced: isForced))
    }

    package static func noteSeal(of deletion: Deletion) -> DeletionCommand {
        DeletionCommand(keyspace: deletion.keyspace, step: .noteSeal(deletion.plan))
    }
}

extension DeletionCommand: BinaryCodable {
    /// No other entry of the directory begins with these bytes.
    private enum Tag: UInt8 {
        case begin = 144
        case noteSeal, remove, release, beginUnlisted
    }

    package func encode(into writer: inout ByteWriter) {
        func begin(_ tag: Tag, _ plan: PlanID?) {
            writer.write(tag.rawValue)
            writer.write(keyspace)
            if let plan { writer.write(compact: plan.rawValue) }
        }
        switch step {
        case .begin(let firstEpoch, let isForced):
            begin(.begin, nil)
            writer.write(optional: firstEpoch) { $0.write($1) }
            writer.write(flag: isForced)
        case .noteSeal(let plan): begin(.noteSeal, plan)
        case .remove(let plan, let quorums):
            begin(.remove, plan)
            writer.write(quorums)
        case .release(let plan): begin(.release, plan)
        case .beginUnlisted(let isForced):
            begin(.beginUnlisted, nil)
            writer.write(flag: isForced)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let tag = Tag(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        keyspace = try reader.readName()
        switch tag {
        case .begin:
            let firstEpoch = try reader.readOptional { reader throws(ByteReader.Malformed) in
                try reader.readEpoch()
            }
            step = .begin(firstEpoch: firstEpoch, isForced: try reader.readBit())
        case .noteSeal: step = .noteSeal(PlanID(try reader.readCompact()))
        case .remove: step = .remove(PlanID(try reader.readCompact()), try reader.readQuorums())
        case .release: step = .release(PlanID(try reader.readCompact()))
        case .beginUnlisted: step = .beginUnlisted(isForced: try reader.readBit())
        }
    }
}

extension Directory {
    /// Executes a command atomically. One that is repeated changes nothing, or is refused.
    package mutating func apply(deletion command: DeletionCommand) -> DirectoryReply {
        change { directory throws(Refusal) in try directory.perform(deletion: command) }
    }

    private mutating func perform(deletion command: DeletionCommand) throws(Refusal) -> Bool {
        let name: GroupName = command.keyspace
        switch command.step {
        case .begin(let firstEpoch, let isForced):
            return try beginDeletion(of: name, firstEpoch, isForced: isForced)
        case .beginUnlisted(let isForced):
            // The keyspace may have been founded since the command was proposed.
            return try table.keyspace(name) == nil
                ? beginDeletion(ofUnlisted: name) : beginDeletion(of: name, nil, isForced: isForced)
        case .noteSeal(let plan):
            guard var deletion = table.deletion(of: name), deletion.plan == plan,
                deletion.stage == .sealing
            else { return false }
            deletion.stage = .sealed
            table.set(deletion, of: name)
        case .remove(let plan, let quorums):
            guard var deletion = table.deletion(of: name), deletion.plan == plan,
                deletion.stage != .sealing, table.keyspace(name) != nil,
                !table.hasOutlived(deletion)
            else { return false }
            deletion.quorums = quorums
            table.set(deletion, of: name)
            table.remove(keyspace: name)
        case .release(let plan):
            guard table.deletion(of: name)?.plan == plan else { return false }
            table.set(nil, of: name)
        }
        return true
    }

    private func checkRoomForDeletion() throws(Refusal) {
        guard table.deletions.count >= DirectoryLimits.deletions else { return }
        throw Refusal(
            .conflict,
            "\(DirectoryLimits.deletions) deletions wait for nodes: start those, or let them leave")
    }

    /// There are no groups to seal or remove. The record makes the nodes close the keyspace, and keeps
    /// it from being founded meanwhile.
    private mutating func beginDeletion(ofUnlisted name: GroupName) throws(Refusal) -> Bool {
        guard table.deletion(of: name) == nil else { return false }
        try checkRoomForDeletion()
        let goal = Goal.deleteKeyspace(name)
        if let creation = runningPlans.first(where: { goal.replaces($0.goal) }) {
            _ = try end(creation.id, .cancelled)
        }
        try begin(goal, checksGoal: false)
        let plan = PlanID(table.version.rawValue)
        table.set(
            Deletion(keyspace: name, plan: plan, stage: .forced, began: table.version), of: name)
        return true
    }

    private mutating func beginDeletion(of name: GroupName, _ firstEpoch: Epoch?, isForced: Bool)
        throws(Refusal) -> Bool
    {
        let goal = Goal.deleteKeyspace(name)
        let running: PlanID? = runningPlans.first { $0.goal == goal }?.id
        guard running == nil || table.keyspace(name) != nil else { return false }
        let listed: Epoch = try keyspace(name).firstEpoch
        guard firstEpoch ?? listed == listed else {
            throw Refusal(.notFound, "another keyspace has the name \(name) now")
        }
        let old: Deletion? = table.deletion(of: name)
        if old == nil { try checkRoomForDeletion() }
        if running == nil {
            if let creation = plan(replacedBy: goal) { _ = try end(creation, .cancelled) }
            try begin(goal)
        }
        let id: PlanID = running ?? PlanID(table.version.rawValue)
        var deletion: Deletion =
            old
            ?? Deletion(
                keyspace: name, plan: id,
                stage: running == nil ? .sealing : UnrecordedDeletion.stage,
                began: table.version)
        deletion.plan = id
        if isForced, deletion.stage == .sealing { deletion.stage = .forced }
        guard deletion != old else { return false }
        table.set(deletion, of: name)
        return true
    }
}

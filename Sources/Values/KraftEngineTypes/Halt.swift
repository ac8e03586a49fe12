import RaftCore

/// Why a replica has stopped applying commands. It continues to vote and store entries, but neither
/// leads nor answers reads.
public struct Halt: Hashable, Sendable, CustomStringConvertible {
    /// What keeps a replica from applying a command.
    public enum Cause: String, Sendable {
        /// A newer version of the program proposed a command that this version can't decode. The
        /// replica catches up when this node runs a newer version.
        case undecodable
        /// The state machine trapped at this command, which ended the process. `startGroup` makes
        /// it try again, which helps if a fixed version has been installed.
        case trapped
    }

    /// What keeps the replica from applying the command.
    public var cause: Cause
    /// The log index of the command at which the replica has stopped.
    public var index: LogIndex
    /// The type of the command and of its state machine. For enums, also the case if it is known.
    public var command: String
    /// The replica can't apply the entry because its program has another `KeyFunction`.
    package var lacksKeyFunction: Bool = false
    /// The `PartitionKey` of the keyspace, in words, if the replica's program declares another.
    package var missingPartitionKey: String?
    /// Which field of the command can't be decoded, if the decoder has said so.
    package var detail: String?
    /// This program has applied the log up to `index` with another result than was
    /// acknowledged. The cause is `undecodable` then. See `KraftClusterNode.acceptReplay(of:at:)`.
    public package(set) var isReplayDifferent: Bool = false

    package init(
        cause: Cause, index: LogIndex, command: String, lacksKeyFunction: Bool = false,
        detail: String? = nil, isReplayDifferent: Bool = false
    ) {
        self.cause = cause
        self.index = index
        self.command = command
        self.lacksKeyFunction = lacksKeyFunction
        self.detail = detail
        self.isReplayDifferent = isReplayDifferent
    }

    public var description: String {
        switch cause {
        case .undecodable where isReplayDifferent:
            "this program gets another result from the entries up to \(index) than was acknowledged; "
                + "the data is kept. Start the earlier program here, and take a snapshot of the group "
                + "or declare the change as a Migration; or keep this result with "
                + "acceptReplay or 'kraft-node group accept-replay NAME --index \(index)'"
        case .undecodable where missingPartitionKey != nil:
            "this node's partition key differs from the keyspace's, "
                + "which is \(missingPartitionKey ?? ""); start a version with that declaration here"
        case .undecodable where lacksKeyFunction:
            "this node's key function differs from the one that the keyspace was created with; "
                + "start a version with that function here"
        case .undecodable:
            "this node can't decode entry \(index), a \(command); start a newer version here"
                + (detail.map { " (\($0))" } ?? "")
        case .trapped:
            "the state machine crashed at entry \(index), a \(command); "
                + "start a fixed version here, and then the group"
        }
    }
}

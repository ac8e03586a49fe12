import KraftRouting
import RaftCore

/// The groups that may be handing keys to another group. They either report a hand-over, or have no
/// live leader that could report it.
///
/// Only the receiver can finish a hand-over, so it must not be removed until the giver has its
/// answer.
struct OpenHandOvers {
    /// `receiver` is nil if it may be any group of the keyspace.
    private var givers: [(group: GroupRecord, receiver: GroupName?)] = []

    init(_ table: DirectoryTable, _ reports: Reports) {
        for group in table.groups where group.part != nil {
            guard let report = reports.group(group.name), report.id == group.id,
                !report.leader.isNone, reports.node(report.leader)?.silence == nil
            else {
                givers.append((group, nil))
                continue
            }
            guard let receiver = report.givesTo else { continue }
            // A leader whose node has no replica of the receiver names its own group.
            givers.append((group, receiver == group.name ? nil : receiver))
        }
    }

    /// Another group that may still need an answer from this one.
    func giver(to group: GroupRecord) -> GroupName? {
        givers.first { giver, receiver in
            giver.name != group.name && giver.keyspace == group.keyspace
                && (receiver == nil || receiver == group.name)
        }?.group.name
    }
}

import KraftBodies

/// The demo's check that all replicas have the same state. It compares the digests (hashes of the
/// state) that the nodes report for each group. Digests are comparable only at the same applied
/// index, so the demo polls until no group is `unsettled`.
struct DemoDigests: Equatable {
    /// Groups whose replicas all have the same index and the same digest.
    private(set) var equal: [String] = []
    /// Groups with different digests at the same index: their replicas have diverged.
    private(set) var different: [String] = []
    /// Groups whose replicas aren't at the same index yet, or that lack a replica or a digest.
    private(set) var unsettled: [String] = []
    /// The groups that each node reports, by node id.
    private let views: [Int: [GroupInfo]]

    init(_ views: [Int: [GroupInfo]], nodeCount: Int, groupCount: Int) {
        self.views = views
        var replicas: [String: [GroupInfo]] = [:]
        for groups in views.values {
            for group in groups { replicas[group.name, default: []].append(group) }
        }
        for (name, replicas) in replicas.sorted(by: { $0.key < $1.key }) {
            let isComparable =
                replicas.count == nodeCount && Set(replicas.map(\.appliedIndex)).count == 1
            let digests = replicas.compactMap(\.digest)
            if isComparable, Set(digests).count > 1 {
                different.append(name)
            } else if isComparable, digests.count == nodeCount {
                equal.append(name)
            } else {
                unsettled.append(name)
            }
        }
        for number in 0..<max(0, groupCount - replicas.count) {
            unsettled.append("missing \(number)")
        }
    }

    var isSettled: Bool { unsettled.isEmpty }
    var isClean: Bool { unsettled.isEmpty && different.isEmpty }

    /// A line for each replica of a group, with its digest and applied index.
    func details(of name: String) -> [String] {
        var lines: [String] = []
        for (node, groups) in views.sorted(by: { $0.key < $1.key }) {
            for group in groups where group.name == name {
                let digest = group.digest.map { "digest \($0)" } ?? "no digest"
                lines.append("\(name): node \(node) has \(digest) at index \(group.appliedIndex)")
            }
        }
        return lines
    }
}

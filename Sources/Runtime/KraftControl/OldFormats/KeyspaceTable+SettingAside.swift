/// Release 0.5.0 stored no descriptions. If a program got a further border, that release founded a group
/// for it, although other groups had its keys.
extension KeyspaceTable {
    /// Sets aside the groups for further borders. An extra group with more keys than the groups that it
    /// overlaps is more likely the original, whose border the program has lost. It stays, so that the
    /// program is refused.
    func setDuplicatesAside(
        among claims: [Claim], on kraft: any ClusterHost, until deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        func keyCount(of group: GroupName) async throws(KraftError) -> Int {
            try await kraft.cluster.attempt(.keyCount(group.string), .holder(group), deadline)
                as Int? ?? 0
        }
        var extras: [GroupName] = []
        for duplicate in duplicates(among: claims) {
            let overlapped: [Claim] = claims.filter {
                !isExtra($0) && !$0.part.isDisjoint(with: duplicate.part)
            }
            var others: Int = 0
            for group in Set(overlapped.map(\.group)).sorted() {
                others += try await keyCount(of: group)
            }
            guard try await keyCount(of: duplicate.group) <= others else { return }
            extras.append(duplicate.group)
        }
        for group in extras where !setAside.contains(group) {
            setAside.append(group)
            kraft.logger.warning(
                "the group is set aside with its records, because other groups have its keys too",
                metadata: ["group": "\(group)"])
        }
    }
}

import KraftRouting

/// Recognizes tenants among the claims of a keyspace's groups. A tenant is a prefix, or a single key,
/// whose groups have no other keys.
extension [Claim] {
    /// The groups that have some of these keys. The keyspace may be of any kind.
    package func owners(of part: KeyPart) -> [Claim] {
        filter { $0.part.placement == part.placement && !$0.part.isDisjoint(with: part) }
    }

    /// The group that gets the keys of a deleted group; nil if there is no other one.
    ///
    /// A tenant's group has the tenant's home and number of replicas. So it gets only keys of that tenant.
    func heir(of name: GroupName, _ part: KeyPart, _ kind: Router.Kind) -> GroupName? {
        let (start, end): ([UInt8]?, [UInt8]?) = (
            part.borders.first, part.borders.dropFirst().last
        )
        let around: (prefix: [UInt8], groups: [Claim]) = tenant(around: part) ?? ([], self)
        let others: [Claim] = around.groups.filter { $0.group != name && !$0.part.isEmpty }
        func owner(at border: [UInt8]?) -> GroupName? {
            border.flatMap { border in others.first { $0.part.borders.contains(border) }?.group }
        }
        let (left, right) = (owner(at: start), owner(at: end))
        if let left, left == right { return left }
        var choices: [GroupName?] = []
        if kind != .prefix {
            let isKeyed: Bool = part.placement == .key
            if !isKeyed || start.map(hasTenant(endingAt:)) != true { choices.append(left) }
            if !isKeyed || end.map(hasTenant(beginningAt:)) != true { choices.append(right) }
        }
        choices += [owner(at: around.prefix), left, right, others.first?.group]
        return choices.compactMap(\.self).first
    }

    /// The groups of a tenant; nil if these keys are no tenant's.
    private func groups(ofTenant part: KeyPart?) -> [Claim]? {
        // Comparing borders is much cheaper than comparing sets, and rules out most prefixes.
        guard let part, contains(where: { $0.part.borders.contains(part.borders[0]) }) else {
            return nil
        }
        let owners: [Claim] = owners(of: part)
        return !owners.isEmpty && owners.allSatisfy { $0.part.isSubset(of: part) } ? owners : nil
    }

    /// The longest prefix that is a tenant with the group of these keys, and further groups.
    private func tenant(around part: KeyPart) -> (prefix: [UInt8], groups: [Claim])? {
        guard part.placement == .key, var prefix = part.borders.first else { return nil }
        while !prefix.isEmpty {
            if let groups = groups(ofTenant: KeyPart(prefix: prefix)), groups.count > 1 {
                return (prefix, groups)
            }
            prefix.removeLast()
        }
        return nil
    }

    private func hasTenant(beginningAt start: [UInt8]) -> Bool {
        [KeyPart(prefix: start), KeyPart(only: [start])].contains { groups(ofTenant: $0) != nil }
    }

    private func hasTenant(endingAt end: [UInt8]) -> Bool {
        guard let last = end.last else { return false }
        let start: [UInt8] = end.dropLast() + (last == 0 ? [] : [last - 1])
        return groups(ofTenant: KeyPart(.key, from: start, to: end)) != nil
    }
}

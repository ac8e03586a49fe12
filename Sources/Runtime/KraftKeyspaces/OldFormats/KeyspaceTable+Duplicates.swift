extension KeyspaceTable {
    /// The claims of extra groups whose keys all belong to other groups too. Release 0.5.0 founded such a group
    /// for a program with one more border.
    package func duplicates(among claims: [Claim]) -> [Claim] {
        let regular: [Claim] = claims.filter { contains($0.group) && !isExtra($0) }
        guard fits(regular) else { return [] }
        return claims.filter { claim in
            isExtra(claim) && claim.part.placement == first.placement
                && !regular.contains { $0.group == claim.group }
                && regular.reduce(claim.part) { $0.subtracting($1.part) }.isEmpty
        }
    }
}

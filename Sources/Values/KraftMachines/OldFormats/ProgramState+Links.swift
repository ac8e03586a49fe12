import KraftRouting

/// What a group remembers of the keys that its calls have used together, up to format 8.
extension ProgramState {
    private var allLinks: KeyLinks? { binding?.links.union(links) ?? links }

    /// Two keys that one call has used, quoted; empty if they aren't recorded. Nil without links.
    var linkedKeys: [String]? { allLinks == nil ? nil : binding?.keys ?? [] }

    /// Forgets all links if this split has parted some, which takes force. They can't be told apart, and
    /// would prevent automatic splits for good. Calls that still use several keys link them again.
    mutating func forgetLinks(partedBy part: KeyPart, of owned: KeyPart) {
        guard allLinks?.areParted(by: part, of: owned) == true else { return }
        if let parted = binding.take()?.links { partedLinks = parted.union(partedLinks) }
        links = nil
    }

    mutating func absorbLinks(of part: ProgramState) {
        if let added = part.links { links = added.union(links) }
        if let added = part.binding { binding = added.union(binding) }
        if let added = part.partedLinks { partedLinks = added.union(partedLinks) }
    }

    /// From `AuditLevel.positions` on, no verdict depends on links.
    @inline(__always)
    mutating func dropLinks() {
        guard links != nil || binding != nil || partedLinks != nil else { return }
        (links, binding, partedLinks) = (nil, nil, nil)
    }
}

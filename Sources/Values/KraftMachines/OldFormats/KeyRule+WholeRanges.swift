import KraftRouting

/// What format 7 refuses besides the present rule for links.
extension KeyRule {
    /// Refuses a range that a border parts, even if the run has walked only keys of its own group. It also
    /// refuses a write that cleans up a range of other groups. Nil leaves the verdict to the present rule.
    func oldRefusal(ofRangesIn footprint: Footprint, of caller: Caller, in owned: KeyPart)
        -> Verdict?
    {
        let stores: Bool = footprint.stores
        for range in footprint.ranges {
            switch reach(of: range, by: caller, stores: stores, in: owned) {
            case .scan, .whole: continue
            case .parted, .cleanupElsewhere: return refusal(by: caller, toRead: range)
            }
        }
        return nil
    }
}

import KraftBodies

extension GroupInfo {
    /// Whether these groups' key ranges cover all keys exactly once. Keys that are moving between
    /// groups have no owner. `kraft-node backup` checks this when it backs groups up one by one.
    ///
    /// - `router`: the kind of the cluster's router.
    static func areWhole(_ groups: [GroupInfo], router: String) -> Bool {
        var ends: [String: String?] = [:]
        for interval in groups.flatMap({ $0.intervals ?? [] }) {
            let other = ends.updateValue(interval.end, forKey: interval.start)
            guard other == nil else { return false }
        }
        // Each interval must begin where another ends, from the lowest position to infinity. A
        // position is a key, or for hashing routers a hash in 16 hex digits.
        let hasKeys = ["range", "prefix"].contains(router)
        var position = hasKeys ? "" : String(repeating: "0", count: 16)
        while let end = ends.removeValue(forKey: position) {
            guard let next = end else { return ends.isEmpty }
            position = next
        }
        return false
    }
}

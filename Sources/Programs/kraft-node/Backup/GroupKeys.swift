import KraftBodies

extension GroupInfo {
    /// Whether each key has exactly one owner. Keys on their way between groups have none.
    ///
    /// - `router`: the kind of the cluster's router.
    static func areWhole(_ groups: [GroupInfo], router: String) -> Bool {
        var ends: [String: String?] = [:]
        for interval in groups.flatMap({ $0.intervals ?? [] }) {
            let other = ends.updateValue(interval.end, forKey: interval.start)
            guard other == nil else { return false }
        }
        // Each interval must begin where another one ends, from the lowest position to infinity.
        let hasKeys = ["range", "prefix"].contains(router)
        var position = hasKeys ? "" : String(repeating: "0", count: 16)
        while let end = ends.removeValue(forKey: position) {
            guard let next = end else { return ends.isEmpty }
            position = next
        }
        return false
    }
}

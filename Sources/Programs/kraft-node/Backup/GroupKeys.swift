/// The keys that a group owns at an epoch, as `/v1/groups/{name}` shows them.
struct GroupKeys: Decodable {
    /// Keys are percent-encoded, hashes are 16 hexadecimal digits.
    struct Interval: Decodable {
        var start: String
        /// Nil is infinity.
        var end: String?
    }

    var epoch: UInt64
    var intervals: [Interval]?

    /// Whether each key has exactly one owner. Keys on their way between groups have none.
    ///
    /// - `router`: the kind of the cluster's router.
    static func areWhole(_ groups: [GroupKeys], router: String) -> Bool {
        var ends: [String: String?] = [:]
        for interval in groups.flatMap({ $0.intervals ?? [] }) {
            let other = ends.updateValue(interval.end, forKey: interval.start)
            guard other == nil else { return false }
        }
        // Each interval must begin where another one ends, from the lowest position to infinity.
        let hasKeys = ["range", "prefix"].contains(router)
        var place = hasKeys ? "" : String(repeating: "0", count: 16)
        while let end = ends.removeValue(forKey: place) {
            guard let next = end else { return ends.isEmpty }
            place = next
        }
        return false
    }
}

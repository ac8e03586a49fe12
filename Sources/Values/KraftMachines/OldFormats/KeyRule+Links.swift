import KraftRouting

/// The rule of formats 7 and 8 for a machine that declares no partition key. Its commands may use any keys of
/// their group, so the group links those keys, and guesses from punctuation which ranges a command needs whole.
/// Queries aren't in the log, so they never follow this rule.
extension KeyRule {
    func verdict(byLinks footprint: Footprint, of caller: Caller, in owned: KeyPart) -> Verdict {
        if level < .partitions,
            let refusal = oldRefusal(ofRangesIn: footprint, of: caller, in: owned)
        {
            return refusal
        }
        let stores: Bool = footprint.stores
        var span: KeySpan? = caller.key.map { KeySpan($0, in: owned) }
        var scans: [KeyInterval] = []
        for range in footprint.ranges {
            switch reach(of: range, by: caller, stores: stores, in: owned) {
            case .scan, .cleanupElsewhere: scans.append(range)
            case .whole(let positions): for end in positions { span?.add(range.start, at: end) }
            case .parted where owned.hasKeys(seenIn: range, by: footprint):
                // The rest of the range is in other groups already, so links couldn't keep it whole.
                scans.append(range)
            case .parted: return refusal(by: caller, toRead: range)
            }
        }
        let scanned = KeySet(scans)
        var isCleanup: Bool = false
        if case .command = caller { isCleanup = !scans.isEmpty && !stores }
        for (key, use) in footprint.keys where key != caller.key {
            let isStored: Bool = use.contains(.stored)
            let isDeleted: Bool = use.contains(.deleted)
            // A scan has come across the record, so the program hasn't chosen its key.
            let isScanned: Bool =
                isDeleted ? !scans.isEmpty : use == .found && scanned.contains(key)
            guard isStored || !isScanned && !use.contains(.probed) else { continue }
            if owned.contains(key) {
                if !isCleanup { span?.add(key) }
            } else if isStored || !isDeleted {
                // A stray record may be deleted.
                let verb: String = isStored ? "writes" : "uses"
                return refusal(
                    by: caller, "\(verb) the key \(KeyAudit.quoted(key)), which another group owns")
            }
        }
        return .allowed(span?.binding(beyond: binding))
    }

    func refusal(by caller: Caller, toRead range: KeyInterval) -> Verdict {
        refusal(
            by: caller,
            "reads the range from \(KeyAudit.quoted(range.start)), of which other groups own keys")
    }

    private func refusal(by caller: Caller, _ action: String) -> Verdict {
        let remedy: String = "give the keys a common prefix or {tag}"
        return switch caller {
        case .command where isInTransaction: .refused("the command \(action): \(remedy)")
        case .command: .refused("the command \(action): use a transaction, or \(remedy)")
        case .query: preconditionFailure("queries follow the present rule")
        case .deadline: .refused("advance \(action): merge the groups, or \(remedy)")
        }
    }

    // MARK: Ranges

    enum Reach {
        /// The run takes whichever records its group has.
        case scan
        /// A scan by a write, of a range that begins in another group and has none of this group's borders.
        case cleanupElsewhere
        /// The run needs all of the range, which lies between these positions.
        case whole([[UInt8]])
        case parted
    }

    func reach(of range: KeyInterval, by caller: Caller, stores: Bool, in owned: KeyPart)
        -> Reach
    {
        // An open range that begins below the call's key is read for as long as it stays there.
        if range.end == nil, let key = caller.key, !key.isEmpty, range.start.starts(with: key),
            let next = range.start.dropFirst(key.count).first, KeyLinks.isSeparator(next)
        {
            let below = KeyInterval(prefix: key + [next])
            return reach(of: below, by: caller, stores: stores, in: owned)
        }
        // Only a key function knows where the keys of a range are.
        guard let key = caller.key, let end = range.end, !owned.placement.isFunction else {
            return .scan
        }
        let prefix = Array(range.commonPrefix)
        let isBelowKey: Bool = KeyRule.isBelow(key, prefix)
        guard owned.placement == .key else {
            if prefix.withUnsafeBytes(owned.placement.hashing.hasTag) {
                let position: [UInt8] = prefix.withUnsafeBytes(owned.position(ofKey:))
                return owned.contains(position: position) ? .whole([position]) : .parted
            }
            guard isBelowKey, stores, prefix != key else { return .scan }
            let isWhole: Bool = owned == KeyPart(allOf: owned.placement)
            return isWhole ? .whole([KeyPart.position(of: .max)]) : .parted
        }
        guard isBelowKey || stores else { return .scan }
        let border: [UInt8]? = owned.borders.first {
            precedes(range.start, $0) && precedes($0, end)
        }
        guard border != nil || !owned.contains(range.start) else {
            let isPrefix: Bool = range == KeyInterval(prefix: range.start)
            return .whole([range.start, isPrefix ? range.start + [.max] : end])
        }
        // A write may also clean up a prefix that lies in other groups. It is no such cleanup if the
        // border was forced through linked keys.
        guard !isBelowKey else { return .parted }
        guard let border else { return .cleanupElsewhere }
        return partsLinks(at: border) ? .parted : .scan
    }

    private func partsLinks(at border: [UInt8]) -> Bool {
        (binding?.links.union(partedLinks) ?? partedLinks)?.parts(at: border) == true
    }

    /// Whether a prefix has a key between separators, as `sam/` and `booking/sam/` have `sam`.
    private static func isBelow(_ key: [UInt8], _ prefix: [UInt8]) -> Bool {
        guard !key.isEmpty, key.count <= prefix.count else { return false }
        func isBreak(_ index: Int) -> Bool {
            index == 0 || index == prefix.count
                || prefix[(index - 1)...index].contains(where: KeyLinks.isSeparator)
        }
        return (0...(prefix.count - key.count)).contains {
            isBreak($0) && isBreak($0 + key.count) && prefix[$0...].starts(with: key)
        }
    }
}

extension Footprint {
    var stores: Bool { keys.contains { $0.use.contains(.stored) } }
}

extension KeyPart {
    /// Whether this part has every key of a range on which a run may depend.
    fileprivate func hasKeys(seenIn range: KeyInterval, by footprint: Footprint) -> Bool {
        guard placement == .key else { return self == KeyPart(allOf: placement) }
        return footprint.walks.seenKeys(of: range).allSatisfy { seen in
            let nextBorder: [UInt8]? = borders.first { precedes(seen.start, $0) }
            return contains(seen.start) && nextBorder?.withUnsafeBytes(seen.contains) != true
        }
    }
}

import KraftRouting

/// The audit of format 6. It records no footprints, so it judges a command only by the keys that it changes.
extension KeyAudit {
    package var judgesOnlyWrites: Bool { ownership.auditLevel < .footprints }

    /// Judges a change to a key other than the command's own. If that key isn't known, the first change names it.
    func judgeWrite(to key: UnsafeRawBufferPointer, isDeletion: Bool) {
        guard ownership.part.contains(key) else {
            guard !isDeletion else { return }
            violation = .refused(
                "the command writes the key \(KeyAudit.quoted(key)), which another group owns: "
                    + "use a transaction, or give the keys a common prefix or {tag}")
            return
        }
        if violation == nil, admission?.transactions.lock(on: key) != nil { violation = .locked }
        if ownKey == nil { ownKey = Array(key) } else { link(key) }
    }
}

import KraftHarness

/// The verdict that `kraft-node demo` prints at its end: how the writes ended, how long the
/// failover took, whether every key was read back right, and whether all replicas are equal.
struct DemoSummary {
    var written: WriteTally.Counts
    var readback: Readback
    var digests: DemoDigests
    var meter: OutageMeter
    var nodeCount: Int

    /// The most keys or groups that are named for each kind of problem. The rest are only counted.
    static let nameLimit = 10

    var isClean: Bool { readback.isClean && digests.isClean }

    /// Prints the summary. Returns whether there were no errors.
    func say(on screen: DemoScreen) -> Bool {
        screen.say("")
        let longest = meter.longest.map { "\(Words.span($0)) at most" } ?? "none"
        say(
            "written",
            "\(Words.count(written.acknowledged)) acknowledged, \(Words.count(written.unknown)) "
                + "open, \(Words.count(written.refused)) refused", screen)
        say(
            "failover",
            "\(Words.many(meter.outages.count, "group")) without a leader for \(longest)",
            screen)
        say(
            "read back",
            "\(Words.count(readback.right)) of \(Words.count(readback.keys)) keys right",
            screen)
        let groups = digests.equal.count + digests.different.count + digests.unsettled.count
        say(
            "replicas",
            "\(digests.equal.count) of \(Words.many(groups, "group")): digests equal on "
                + "all \(nodeCount) nodes", screen)
        for line in problems { screen.say(line, .bad) }
        let lost = "\(Words.count(readback.lost.count)) lost"
        screen.say("")
        screen.say(isClean ? lost : "\(lost); the demo FAILED", isClean ? .good : .bad)
        return isClean
    }

    private func say(_ what: String, _ words: String, _ screen: DemoScreen) {
        let space = String(repeating: " ", count: 11 - what.count)
        screen.say(StyledLine(what + space, .dim).adding(words))
    }

    /// What is wrong, with a few examples.
    var problems: [String] {
        let kinds = [
            ("lost", readback.lost), ("have values that nobody wrote", readback.wrong),
            ("could not be read", readback.unreadable),
            ("replicas differ", digests.different),
            ("not settled on all nodes", digests.unsettled),
        ]
        var lines: [String] = []
        for (what, names) in kinds where !names.isEmpty {
            let more = names.count > DemoSummary.nameLimit ? ", …" : ""
            let listed = names.prefix(DemoSummary.nameLimit).joined(separator: ", ")
            lines.append("\(Words.count(names.count)) \(what): \(listed)\(more)")
        }
        let groups = (digests.different + digests.unsettled).prefix(DemoSummary.nameLimit)
        let examples = readback.examples + groups.flatMap { digests.details(of: $0) }
        return lines + examples.map { "  \($0)" }
    }
}

import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftDirectory

/// The groups of one keyspace on three nodes, with data and load that depend on the keys' first byte.
private struct DividedKeyspace {
    struct Group {
        var id: GroupID
        /// The first bytes of its keys.
        var bytes: Range<Int>
        var epoch = Epoch.first

        var part: KeyPart {
            guard !bytes.isEmpty else { return KeyPart(noneOf: .key) }
            let end = bytes.upperBound < 256 ? [UInt8(bytes.upperBound)] : nil
            let start = bytes.lowerBound > 0 ? [UInt8(bytes.lowerBound)] : []
            return KeyPart(.key, from: start, to: end)!
        }
    }

    private(set) var directory = smallDirectory()
    private var scheduler = DirectoryScheduler(now: .zero)
    private var now = Instant.zero
    // ordered: not a protocol
    private(set) var groups: [GroupName: Group] = [:]
    var sizesBytes = [UInt64](repeating: 0, count: 256)
    var loads = [UInt64](repeating: 0, count: 256)
    /// Whether the groups refuse all orders.
    var isRefusing = false
    private(set) var splitCount = 0
    private(set) var mergeCount = 0

    init(_ change: (inout PlacementPolicy) -> Void = { _ in }) {
        var policy = PlacementPolicy()
        policy.isBalancing = false
        change(&policy)
        directory.take(.setPolicy(policy))
        let border = Int(UInt8(ascii: "m"))
        groups["a"] = Group(id: GroupID(1), bytes: 0..<border)
        groups["b"] = Group(id: GroupID(2), bytes: border..<256)
    }

    func sizeBytes(of group: GroupName) -> UInt64 {
        sizesBytes[groups[group]!.bytes].reduce(0, +)
    }

    /// Where the second half of a group's data begins.
    private func middle(of group: Group) -> Int? {
        let total = sizesBytes[group.bytes].reduce(0, +)
        var before: UInt64 = 0
        for byte in group.bytes {
            if byte != group.bytes.lowerBound, before * 2 >= total { return byte }
            before += sizesBytes[byte]
        }
        return group.bytes.count > 1 ? group.bytes.upperBound - 1 : nil
    }

    /// A second passes.
    ///
    /// - `deadline`: the directory's leader dies after so many of its errands, and its successor knows
    ///   nothing.
    mutating func tick(dyingAfter deadline: Int? = nil) {
        now = now + .seconds(1)
        let names = groups.keys.sorted()
        let reports = names.map { name in
            let group = groups[name]!
            var report = GroupReport(
                name, id: group.id, leader: 1, members: [.init(1), .init(2), .init(3)],
                epoch: group.epoch, owned: group.part)
            report.sizeBytes = sizeBytes(of: name)
            report.load.now = loads[group.bytes].reduce(0, +)
            report.isDivisible = middle(of: group) != nil
            return report
        }
        for node: NodeID in [1, 2, 3] {
            scheduler.take(NodeReport(node, groups: names), node == 1 ? reports : [], at: now)
        }
        let decided = scheduler.next(directory, at: now)
        var rest = deadline ?? .max
        for command in decided.commands where rest > 0 {
            rest -= 1
            _ = directory.apply(command)
        }
        for order in decided.orders where rest > 0 && !isRefusing {
            rest -= 1
            perform(order)
        }
        if deadline != nil { scheduler = DirectoryScheduler(now: now) }
        for (name, group) in groups where directory.table.isRemoved(group.id) { groups[name] = nil }
    }

    /// The plan that is running; nil if there is none.
    var runningPlan: PlanID? { directory.plans.first(where: \.isRunning)?.id }

    mutating func cancel(_ plan: PlanID) { directory.take(.end(plan, .cancelled)) }

    private mutating func perform(_ order: Action.Order) {
        switch order {
        case .split(let name, nil, let new?):
            guard groups[new] == nil, var parent = groups[name], let border = middle(of: parent)
            else { return }
            splitCount += 1
            parent.epoch = parent.epoch.next
            groups[new] = Group(
                id: GroupID(UInt64(100 + splitCount)), bytes: border..<parent.bytes.upperBound,
                epoch: parent.epoch)
            parent.bytes = parent.bytes.lowerBound..<border
            groups[name] = parent
        case .merge(let giver, let receiver):
            guard var from = groups[giver], var to = groups[receiver], !from.bytes.isEmpty else {
                return
            }
            mergeCount += 1
            #expect(to.bytes.upperBound == from.bytes.lowerBound)
            to.bytes = to.bytes.lowerBound..<from.bytes.upperBound
            from.bytes = 0..<0
            from.epoch = from.epoch.next
            to.epoch = max(from.epoch, to.epoch).next
            (groups[giver], groups[receiver]) = (from, to)
        default: Issue.record("nobody wants that: \(order)")
        }
    }
}

@Suite struct DivisionTests {
    @Test func `groups follow their data, although the directory's leader dies at any step`() {
        FuzzRounds(5).run { mutator in
            let hint = FuzzRounds.hint(mutator)
            var keyspace = DividedKeyspace { $0.mergeAfter = .seconds(5) }
            for byte in 0..<256 {
                keyspace.sizesBytes[byte] = UInt64(mutator.random.below(4 << 20))
            }
            func settle(_ keyspace: inout DividedKeyspace) {
                for _ in 0..<150 {
                    let isDying = mutator.random.chance(300)
                    keyspace.tick(dyingAfter: isDying ? mutator.random.below(4) : nil)
                }
                for _ in 0..<300 { keyspace.tick() }
            }
            settle(&keyspace)
            #expect(keyspace.groups.count > 5, hint)
            #expect(keyspace.mergeCount == 0, hint)
            for name in keyspace.groups.keys {
                #expect(keyspace.sizeBytes(of: name) <= 64 << 20, "\(name). \(hint)")
            }
            #expect(keyspace.directory.plans.allSatisfy { !$0.isRunning }, hint)
            let count = keyspace.splitCount
            for _ in 0..<100 { keyspace.tick() }
            #expect(keyspace.splitCount == count && keyspace.mergeCount == 0, hint)

            keyspace.sizesBytes = [UInt64](repeating: 1_000, count: 256)
            settle(&keyspace)
            // People have chosen the first two, and their border stays.
            #expect(keyspace.groups.keys.sorted() == ["a", "b"], hint)
            #expect(keyspace.splitCount == count, hint)
            #expect(keyspace.directory.table.groups.map(\.name) == ["a", "b"], hint)
        }
    }

    @Test func `names don't get longer when the last group is split again and again`() {
        var keyspace = DividedKeyspace()
        for _ in 0..<300 {
            keyspace.sizesBytes[255] += 1 << 20
            for byte in 200..<255 { keyspace.sizesBytes[byte] += 1 << 18 }
            keyspace.tick()
        }
        #expect(keyspace.splitCount > 10)
        #expect(keyspace.groups.keys.allSatisfy { $0.string.utf8.count < 8 })
    }

    @Test func `a split that doesn't get on is given up`() {
        var keyspace = DividedKeyspace()
        keyspace.isRefusing = true
        keyspace.sizesBytes[1] = 100 << 20
        for _ in 0..<590 { keyspace.tick() }
        #expect(keyspace.directory.plans.map(\.isRunning) == [true])
        for _ in 0..<20 { keyspace.tick() }
        #expect(keyspace.directory.plans.map(\.isRunning) == [false], "placement backs off")
        keyspace.isRefusing = false
        for _ in 0..<100 { keyspace.tick() }
        #expect(Array(keyspace.directory.plans).count > 1)
        #expect(keyspace.splitCount > 0)
    }

    @Test func `a merge that somebody has cancelled doesn't begin again at once`() throws {
        var keyspace = DividedKeyspace { $0.mergeAfter = .seconds(5) }
        for byte in [1, 50] { keyspace.sizesBytes[byte] = 40 << 20 }
        for _ in 0..<20 { keyspace.tick() }
        #expect(keyspace.splitCount == 1 && keyspace.runningPlan == nil)
        keyspace.sizesBytes = [UInt64](repeating: 1_000, count: 256)
        keyspace.isRefusing = true
        for _ in 0..<20 { keyspace.tick() }
        let merge = try #require(keyspace.runningPlan)
        keyspace.cancel(merge)
        for _ in 0..<5 {
            keyspace.tick()
            #expect(keyspace.runningPlan == nil)
        }
        for _ in 0..<20 { keyspace.tick() }
        #expect(keyspace.runningPlan != nil)
    }

    @Test func `only a few groups are divided at once`() {
        var keyspace = DividedKeyspace()
        keyspace.sizesBytes = [UInt64](repeating: 64 << 20, count: 256)
        for _ in 0..<20 {
            keyspace.tick()
            #expect(
                keyspace.directory.plans.count { $0.isRunning } <= DirectoryScheduler.divisionLimit)
        }
        #expect(keyspace.groups.count > 8)
    }

    @Test func `a hot key isn't worth more than a few splits`() {
        // Of the other keys, each split cuts off only those of one byte, below or above the hot one.
        for (hot, direction) in [(88, 1), (129, -1)] {
            var keyspace = DividedKeyspace()
            for distance in 1...20 {
                keyspace.sizesBytes[hot + direction * distance] = 1 << UInt64(distance)
            }
            keyspace.loads[hot] = 20_000
            for _ in 0..<1_000 { keyspace.tick() }
            #expect(keyspace.splitCount == LoadHistory.vainLimit, "\(hot)")
        }
    }

    @Test func `a hot range is divided, wherever it lies`() {
        for start in [10, 60, 150, 240] {
            var keyspace = DividedKeyspace()
            keyspace.sizesBytes = [UInt64](repeating: 1_000, count: 256)
            for byte in start..<start + 4 { keyspace.loads[byte] = 5_000 }
            for _ in 0..<1_500 { keyspace.tick() }
            for (name, group) in keyspace.groups {
                let load = keyspace.loads[group.bytes].reduce(0, +)
                #expect(load <= 5_000, "\(name), \(start)")
            }
        }
    }

    @Test func `groups with a steady load stay as they are, whatever others get`() {
        var keyspace = DividedKeyspace()
        keyspace.sizesBytes = [UInt64](repeating: 1_000, count: 256)
        for byte in 0..<100 { keyspace.loads[byte] = 18 }
        for round in 0..<6 {
            keyspace.loads[200] = round % 2 == 0 ? 0 : 500_000
            for _ in 0..<700 { keyspace.tick() }
            let steady = keyspace.groups.values
                .filter { !$0.bytes.isEmpty && $0.bytes.lowerBound < 100 }
                .sorted { $0.bytes.lowerBound < $1.bytes.lowerBound }
            #expect(steady.map(\.bytes) == [0..<55, 55..<109])
            // They were split once. If they were merged and split again, their epochs would be higher.
            #expect(steady.map(\.epoch) == [Epoch(2), Epoch(2)])
        }
    }
}

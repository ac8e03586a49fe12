import Testing

@testable import KraftKeyspaces

/// A keyspace whose first group splits its upper keys off and takes them back, again and again.
private struct Churn {
    let table: KeyspaceTable
    let all: KeyPart = KeyPart(allOf: .key)
    let none: KeyPart = KeyPart(noneOf: .key)
    let upper: KeyPart = KeyPart(.key, from: [5])!

    init(rounds: UInt64) throws {
        table = try KeyspaceTable("t", routing: KeyspaceRouting.range(borders: []))
        for round in 1...rounds {
            let (child, epoch): (String, UInt64) = ("t.1.\(round)", 10 * round)
            try table.learn([
                claim("t.1", epoch, all.subtracting(upper)), claim(child, epoch, upper),
            ])
            try table.learn([claim("t.1", epoch + 2, all)])
        }
    }

    func claim(_ group: String, _ epoch: UInt64, _ part: KeyPart) -> Claim {
        Claim(group: GroupName(group)!, epoch: Epoch(epoch), part: part)
    }

    func route(_ group: String, _ epoch: UInt64) -> Route {
        Route(group: GroupName(group)!, epoch: Epoch(epoch))
    }
}

@Suite struct EmptiedGroupsTests {
    @Test func `a table keeps only the groups that were merged away last`() throws {
        let table: KeyspaceTable = try Churn(rounds: 200).table
        let names: Set<String> = Set(table.router.owners.map(\.group.string))
        let latest: [String] = (137...200).map { "t.1.\($0)" }
        #expect(names == Set(latest + ["t.1"]))
        #expect(table.version == table.router.version)
        #expect(!table.isTracking(GroupName("t.1.136")!))
        #expect(table.isTracking(GroupName("t.1.137")!))
        #expect(table.mayHaveDropped(groupAt: Epoch(1_360)))
        #expect(!table.mayHaveDropped(groupAt: Epoch(1_361)))
        #expect(table.agreesWithFirstRouter)
    }

    @Test func `old claims of dropped groups take no keys, and change the table once`() throws {
        let churn = try Churn(rounds: 200)
        let old: [Claim] = (1...100).map { (round: UInt64) -> Claim in
            churn.claim("t.1.\(round)", 10 * round, churn.upper)
        }
        for claim in old { try churn.table.learn([claim]) }
        #expect(churn.table.route([7]).route == churn.route("t.1", 2_002))
        let hasChanged: Bool = try churn.table.learn(old)
        #expect(!hasChanged)
    }

    @Test func `a dropped group gets keys again`() throws {
        let churn = try Churn(rounds: 100)
        let lower: KeyPart = churn.all.subtracting(churn.upper)
        try churn.table.learn([churn.claim("t.1", 1_003, lower)])
        #expect(churn.table.route([7]).route.epoch == Epoch(0))
        try churn.table.learn([churn.claim("t.1.1", 1_004, churn.upper)])
        #expect(churn.table.route([7]).route == churn.route("t.1.1", 1_004))
        #expect(churn.table.route([3]).route == churn.route("t.1", 1_003))
    }

    @Test func `dropping a group changes no route, not even of keys in transit`() throws {
        let churn = try Churn(rounds: 3)
        let lower: KeyPart = churn.all.subtracting(churn.upper)
        try churn.table.learn([churn.claim("t.1", 40, churn.none), churn.claim("t.1.3", 42, lower)])
        let old: Router = churn.table.router
        let dropped: Router? = try old.dropping(Set(old.owners.map(\.group)))
        let new: Router = try #require(dropped)
        let names: [String] = new.owners.map(\.group.string)
        #expect(names == ["t.1", "t.1", "t.1.3"])
        let (low, high): ([UInt8], [UInt8]) = ([3], [7])
        #expect(new.route(low) == churn.route("t.1.3", 42))
        #expect(new.route(high) == churn.route("t.1", 0))
    }
}

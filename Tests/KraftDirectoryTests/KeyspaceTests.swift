import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

/// A keyspace with the same borders as `kv`.
func books(_ settings: KeyspaceSettings = KeyspaceSettings()) -> NewKeyspace {
    let ranges = [
        KeyRange("", to: "m", group: "books.1"), KeyRange("m", to: nil, group: "books.2"),
    ]
    return NewKeyspace("books", first: try! .range(ranges), settings: settings)
}

extension Scene {
    /// A group on the nodes 1 to 3 says what it owns.
    fileprivate mutating func claim(
        _ name: GroupName, _ id: UInt64, _ owned: KeyPart, epoch: UInt64 = 1
    ) {
        var group = GroupReport(
            name, id: GroupID(id), leader: reports.group(name)?.leader ?? 1,
            members: [.init(1), .init(2), .init(3)],
            epoch: Epoch(epoch), owned: owned)
        group.keyspace = name.keyspaceInName ?? "kv"
        report(group)
    }

    fileprivate mutating func publish() {
        for command in directory.updates(in: reports) { directory.take(command) }
    }

    fileprivate mutating func record(_ plan: PlanID) {
        guard case .record(let command) = step(plan).next else {
            Issue.record("nothing to record: \(step(plan))")
            return
        }
        directory.take(command)
    }

    fileprivate mutating func foundBooks(_ settings: KeyspaceSettings = KeyspaceSettings()) {
        directory.take(.foundKeyspace(books(settings), founders: [[1, 2, 3], [1, 2, 3]]))
        claim("books.1", 11, part(from: "", to: "m"))
        claim("books.2", 12, part(from: "m"))
        // The groups' ids, and then the end of their founding.
        for _ in 0..<2 { publish() }
    }

    fileprivate var orders: [Action.Order] {
        Placement.actions(for: ClusterView(directory, reports), policy: directory.table.policy)
            .map(\.order)
    }
}

@Suite struct KeyspaceTests {
    @Test func `a keyspace is founded on nodes that can open it, once there are enough`() {
        var scene = Scene()
        let plan = scene.begin(.createKeyspace(books(KeyspaceSettings(copies: 2))))
        scene.serve(["books"], on: [2])
        #expect(scene.step(plan).waitsFor == "2 nodes to open books; 1 have")
        scene.serve(["books"], on: [4, 5])
        scene.record(plan)
        #expect(
            scene.directory.table.groups.map(\.founders).suffix(2) == [[4, 5], [4, 5]],
            "node 2 has two replicas already")
        #expect(!scene.directory.table.isReady(keyspace: "books"))
        scene.claim("books.1", 11, part(from: "", to: "m"))
        scene.claim("books.2", 12, part(from: "m"))
        scene.publish()
        #expect(scene.step(plan) == .done && scene.directory.table.isReady(keyspace: "books"))
        #expect(scene.directory.table.group("books.2")?.id == GroupID(12))
        scene.change("books.1") { $0.members[2].progress = .unknown }
        scene.publish()
        #expect(scene.directory.table.groups.map(\.founders).suffix(2) == [[4, 5], []])
    }

    @Test(arguments: [(5, false, 0), (3, false, 500), (5, true, 500)] as [(UInt32, Bool, UInt64)])
    func `founders are chosen at once only if no further report could change them`(
        hostCount: UInt32, isReused: Bool, milliseconds: UInt64
    ) {
        var scene = Scene()
        if isReused {
            scene.foundBooks()
            scene.directory.take(.removeKeyspace("books"))
        }
        _ = scene.begin(.createKeyspace(books()))
        var scheduler = DirectoryScheduler(now: .zero)
        for id: UInt32 in 1...5 {
            var node = NodeReport(NodeID(id), groups: [])
            node.profile = .init(serves: id <= hostCount ? ["books"] : [])
            scheduler.take(node, [], at: .zero)
        }
        let founding = [0, 499, 500].first { (time: UInt64) in
            scheduler.next(scene.directory, at: .zero + .milliseconds(time)).commands.contains {
                if case .foundKeyspace = $0 { true } else { false }
            }
        }
        #expect(founding == milliseconds)
    }

    @Test func `a keyspace can be deleted while its creation waits for a dead founder`() {
        var scene = Scene()
        let creation = scene.begin(.createKeyspace(books(KeyspaceSettings(copies: 1))))
        #expect(scene.directory.plan(replacedBy: .deleteKeyspace("books")) == nil)
        scene.serve(["books"], on: [2])
        scene.record(creation)
        scene.reports.set(silence: .seconds(6), of: 2)
        #expect(scene.step(creation).waitsFor == "books.1 to have a leader")
        #expect(scene.directory.plan(replacedBy: .deleteKeyspace("books")) == creation)
        scene.directory.take(.end(creation, .cancelled))
        let deletion = scene.begin(.deleteKeyspace("books"))
        scene.record(deletion)
        #expect(scene.step(deletion) == .done && scene.directory.table.keyspace("books") == nil)
    }

    @Test func `creations leave half of the plans, and few of them may wait for nodes`() throws {
        var scene = Scene()
        let tenants: [NewKeyspace] = try (0...512).map { number in
            let range = KeyRange("", to: nil, group: GroupName("t\(number).1")!)
            return NewKeyspace(
                GroupName("t\(number)")!, first: try .range([range]), settings: KeyspaceSettings())
        }
        scene.serve(tenants.map(\.name), on: [1, 2])
        #expect(scene.directory.admission(of: tenants[0], scene.reports) == .awaiting([3, 4, 5]))
        scene.serve(tenants.map(\.name), on: [3])
        for tenant in tenants where scene.directory.admission(of: tenant, scene.reports) == .begin {
            _ = scene.begin(.createKeyspace(tenant))
        }
        #expect(Array(scene.directory.runningPlans).count == 512)

        scene.serve([], on: [3])
        let cancellations: Int = scene.tick(at: 0).commands.count {
            if case .end(_, .cancelled) = $0 { true } else { false }
        }
        #expect(cancellations == 512 - Directory.waitingPlanLimit)
    }

    @Test func `a node that is away for a moment is a founder, if there are too few others`() {
        var scene = Scene()
        let plan = scene.begin(.createKeyspace(books(KeyspaceSettings(copies: 5))))
        scene.serve(["books"], on: [1, 2, 3, 4])
        for node: NodeID in [4, 5] { scene.reports.set(silence: .seconds(6), of: node) }
        scene.record(plan)
        #expect(scene.directory.table.group("books.1")?.founders == [1, 2, 3, 4])
    }

    @Test func `groups that exist are listed as they are, once they own each key`() {
        var scene = Scene()
        let plan = scene.begin(.createKeyspace(books()))
        scene.say(1, ["books.1"])
        scene.claim("books.1", 11, part(from: "", to: "c"), epoch: 2)
        scene.claim("books.2", 12, part(from: "m"))
        #expect(scene.step(plan).waitsFor == "the groups of books to own each key once")
        scene.claim("books.1.2", 13, part(from: "c", to: "m"), epoch: 2)
        scene.record(plan)
        #expect(scene.step(plan) == .done && scene.directory.table.claims(of: "books").count == 3)
    }

    @Test func `a keyspace that is made again has other groups, at later epochs`() {
        var scene = Scene()
        scene.foundBooks()
        let plan = scene.begin(.deleteKeyspace("books"))
        scene.change("books.1") { $0.isSplitting = true }
        #expect(scene.step(plan).waitsFor == "the keys of books.1 to come to rest")
        scene.change("books.1") { $0.isSplitting = false }
        scene.reports.forget("books.2")
        scene.say(4, ["books.2"])
        #expect(scene.step(plan).waitsFor == "news of books.2")
        scene.reports.set(silence: .seconds(6), of: 4)
        scene.record(plan)
        #expect(scene.step(plan) == .done && scene.directory.table.isRemoved(GroupID(11)))
        scene.directory.take(.foundKeyspace(books(), founders: [[1], [2]]))
        let claims = scene.directory.table.claims(of: "books")
        #expect(claims.count == 2)
        #expect(
            claims.allSatisfy {
                $0.epoch > Epoch(1_000) && !scene.directory.table.wasRemoved($0.group)
            })
        #expect(scene.directory.refusal(.begin(.deleteKeyspace("kv"))) == .conflict)
    }

    @Test func `splits of two keyspaces at the same key aren't mixed up`() {
        var scene = Scene()
        scene.foundBooks()
        scene.claim("a", 1, part(from: "", to: "c"), epoch: 2)
        scene.claim("books.9", 19, part(from: "c", to: "m"), epoch: 2)
        #expect(scene.directory.updates(in: scene.reports).isEmpty)
        scene.claim("books.1", 11, part(from: "", to: "c"), epoch: 2)
        scene.directory.take(.setHome("books.1", "east"))
        scene.publish()
        let child = scene.directory.table.group("books.9")
        #expect(child?.keyspace == "books" && child?.home == "east")
        #expect(
            scene.directory.refusal(.begin(.split("b", at: nil, into: "books.7"))) == .badRequest)
        #expect(
            scene.directory.refusal(.begin(.split("books.2", at: nil, into: "x"))) == .badRequest)
    }

    @Test func `each keyspace has its own copies and limits, on nodes that can open it`() {
        var scene = Scene()
        scene.setPolicy()
        scene.foundBooks(KeyspaceSettings(splitSizeBytes: 2_000))
        for name: GroupName in ["a", "books.1"] { scene.change(name) { $0.sizeBytes = 3_000 } }
        #expect(scene.orders == [.split("books.1")])
        let overruled = scene.begin(.copies("books.1", 2))
        scene.directory.take(.setKeyspace("books", KeyspaceSettings(copies: 4)))
        #expect(scene.step(overruled).next == .end(.cancelled))
        #expect(scene.orders.isEmpty)
        scene.serve(["books"], on: [5])
        let change = MembershipChange(add: [.init(5, .voter)])
        #expect(scene.orders == [.change("books.1", change), .change("books.2", change)])
        #expect(
            scene.directory.refusal(.setKeyspace("books", KeyspaceSettings(copies: 0)))
                == .badRequest)
    }

    @Test func `a directory that has seen only commands of format 3 keeps its bytes`() {
        var scene = Scene()
        scene.directory.take(.setHome("a", "east"))
        #expect(bytesOf(scene.directory).first == 1)
        let command = DirectoryCommand.setKeyspace("kv", KeyspaceSettings(isDividing: false))
        scene.directory.take(command)
        scene.directory.take(.foundKeyspace(books(), founders: [[1], [2]]))
        scene.directory.take(.pin("a", anchors: 2))
        #expect(bytesOf(scene.directory).first == 2)
        #expect(valueOf(bytesOf(scene.directory)) == scene.directory)
    }

    @Test func `a new group gets keys of several others, and stays on the chosen nodes`() throws {
        var scene = Scene()
        let keys = part(from: "k", to: "p")
        let plan = scene.begin(
            try scene.directory.creation(of: "t", in: "kv", part: keys, replicas: [4, 1]))
        #expect(
            scene.step(plan).next == .order(.carve(part(from: "k", to: "m"), from: "a", into: "t")))
        scene.claim("a", 1, part(from: "", to: "k"), epoch: 2)
        scene.claim("t", 3, part(from: "k", to: "m"), epoch: 2)
        scene.publish()
        #expect(scene.step(plan).next == .order(.move(keys, from: "b", to: "t")))
        scene.claim("b", 2, part(from: "p"), epoch: 3)
        scene.claim("t", 3, keys, epoch: 3)
        scene.publish()
        let change = MembershipChange(add: [.init(4, .voter)], remove: [2, 3])
        #expect(scene.step(plan).next == .order(.change("t", change)))
        scene.change("t") { $0.members = [.init(1), .init(4)] }
        scene.record(plan)
        let group = scene.directory.table.group("t")
        #expect(scene.step(plan) == .done && group?.copies == 2 && group?.isAnchored == true)
        #expect(throws: Refusal(.conflict, "there is a group t already")) {
            try scene.directory.creation(of: "t", in: "kv", part: nil)
        }
        #expect(throws: Refusal(.conflict, "t holds 2 keys: merge it, or discard its data")) {
            try scene.directory.deletion(of: "t", keyCount: 2)
        }
        #expect(try scene.directory.deletion(of: "t", keyCount: 0) == .merge("t", into: "a"))
    }

    @Test func `a prefix goes back to the default group, not to another tenant`() throws {
        let (one, two) = (KeyPart(prefix: [1, 0xFF])!, KeyPart(prefix: [2])!)
        #expect(one.borders == [[1, 0xFF], [2]])
        let rest = KeyPart(allOf: .key).subtracting(one.union(two))
        var directory = Directory()
        directory.take(
            .createKeyspace(
                KeyspaceRecord("kv", kind: .prefix, placement: .key),
                [
                    GroupDescriptor("one", part: one), GroupDescriptor("two", part: two),
                    GroupDescriptor("z", part: rest),
                ],
                copies: 3))
        #expect(try directory.deletion(of: "two", keyCount: 0) == .merge("two", into: "z"))
    }

    @Test func `a name is used again only at an epoch that routers take for new`() {
        var scene = Scene()
        scene.claim("b", 2, KeyPart(noneOf: .key), epoch: 40)
        scene.claim("a", 1, KeyPart(allOf: .key), epoch: 2)
        scene.publish()
        scene.directory.take(.removeGroup("b", GroupID(2)))
        scene.reports.forget("b")
        let plan = scene.begin(.split("a", at: [9], into: "b"))
        guard case .order(.own("a", _, let least)) = scene.step(plan).next else {
            Issue.record("the new group would have an epoch of the old one")
            return
        }
        #expect(least > Epoch(40))
        scene.claim("a", 1, KeyPart(allOf: .key), epoch: least.rawValue)
        #expect(scene.step(plan).next == .order(.split("a", at: [9], into: "b")))
    }

    @Test func `a group gets a replica in its home datacenter, and is led from there`() {
        var view = ClusterView.even(nodes: 4, groups: 1, datacenters: 4)
        view.groups[0].home = "dc0"
        for _ in 0..<5 {
            for action in Placement.actions(for: view, policy: PlacementPolicy()) {
                view.take(effectOf: action)
            }
        }
        #expect(view.groups[0].leader == 4 && view.groups[0].replicas.count == 3)
    }
}

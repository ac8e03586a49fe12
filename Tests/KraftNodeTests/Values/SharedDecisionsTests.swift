import KraftKeyValue
import KraftMultiRaft
import KraftServer
import Testing

@testable import KraftEngine
@testable import kraft_node

struct SharedDecisionsTests {
    private typealias Contents = BackupContents<KeyValueStore>

    private final class Service: ServiceRestore {
        var contents: Contents

        init(_ contents: Contents) { self.contents = contents }

        func shareDecisions<Other>(with other: inout BackupContents<Other>) {
            contents.adoptDecisions(of: other)
            other.adoptDecisions(of: contents)
        }

        func steps(into _: BackupCluster, isDryRun _: Bool) -> [BackupCluster.Step] { [] }
    }

    /// A keyspace of one group, which has applied one command.
    private func backup(after command: TransactionCommand) throws -> Contents {
        var store = KeyValueStore()
        _ = store.apply(command, at: ApplyContext(index: LogIndex(1)))
        let state = EngineState(
            name: try #require(GroupName("g")), incarnation: 1, epoch: .first,
            configuration: .init(index: .zero, membership: try #require(Membership(voters: [1]))),
            sessions: nil, keyRange: nil, rules: GroupRules())
        let position = EntryPosition(index: LogIndex(1), term: Term(1))
        var frozen = FrozenGroup(
            SnapshotName(group: GroupID(1), position: position, nonce: 1), state, store.snapshot())
        let file = try frozen.next()
        return try Contents(
            files: ["g.snap"], firstPart: { _ in nil }, make: { KeyValueStore() },
            open: { _ in
                var rest = [file]
                return { rest.popLast() ?? [] }
            })
    }

    @Test(arguments: 0..<3)
    func `a restore commits a transaction everywhere, whichever keyspace has decided it`(
        decider: Int
    ) throws {
        let (key, other) = (try #require(KeyBytes("key")), try #require(KeyBytes("other")))
        let head = TransactionHead(
            id: TransactionID(process: 7, number: 1), primary: key,
            deadline: GroupTime(milliseconds: 10_000))
        var share = Transaction()
        share.add(.put(key, value: [1]))
        let all = try (0..<3).map {
            try backup(
                after: $0 == decider ? .decide(head, others: [other], share) : .prepare(head, share)
            )
        }
        var main = all[0]
        let services = all.dropFirst().map(Service.init)
        var companions = CompanionRestore(services)
        companions.shareDecisions(with: &main)

        let counts = try ([main] + services.map(\.contents)).map {
            try $0.verify { $0.stateSize?.keyCount ?? 0 }.itemCount
        }
        #expect(counts == [1, 1, 1])
    }
}

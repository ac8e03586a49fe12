import KraftSQLite
import KraftTestKit

/// What a `LayoutRun` runs: a machine, its routers, and perhaps a later version that declares a partition key.
struct LayoutProgram {
    struct Version {
        let machine: any ScriptedMachine.Type
        let declaration: PartitionedDictionary.Declaration

        init<Keys: DeclaredKeys>(
            _: Keys.Type, _ declaration: PartitionedDictionary.Declaration, isSQL: Bool
        ) {
            machine =
                isSQL ? SQLiteMachine<ScriptedTables<Keys>>.self : ScriptedRecords<Keys>.self
            self.declaration = declaration
        }
    }

    private static let ordered: [KeyspaceRouting] = [
        .range(borders: []), .range(borders: ["a/", "a2/", "d0"]), .prefix(["a/", "d"]),
    ]
    private static let hashed: [KeyspaceRouting] = [
        .hash(groups: 3), .consistentHash(weights: [1, 2], virtualNodes: 8),
    ]

    let first: Version
    private(set) var next: Version?
    let isSQL: Bool
    private(set) var position: PartitionedDictionary.Position = .key
    /// Has one group.
    private(set) var wholeRouting: KeyspaceRouting = .range(borders: [])
    let drawnRouting: KeyspaceRouting
    /// Whether the first version runs in format 8, and its commands link keys.
    private(set) var beginsWithLinks: Bool = false

    /// A program that has had its partition key from the start. Every fourth seed runs it in SQL.
    init(declaringIn seed: UInt64) {
        var random = SeededRandom(seed: seed, stream: 10_902)
        isSQL = seed.isMultiple(of: 4)
        first = Self.withComponents(seed % 5, isSQL: isSQL)
        drawnRouting = random.pick(Self.ordered + Self.hashed)
    }

    /// A program whose calls keep to their keys' positions at first. Most declare a partition key later.
    init(keepingToPositionsIn seed: UInt64) {
        var random = SeededRandom(seed: seed, stream: 10_903)
        position = [.key, .tag, .key, .firstLetter, .key][Int(seed % 5)]
        isSQL = seed.isMultiple(of: 4) && position != .firstLetter
        var undeclared = Version(Undeclared.self, .nothing, isSQL: isSQL)
        var declared = Version(ByKeyspace.self, .wholeKeyspace, isSQL: isSQL)
        switch position {
        case .key:
            drawnRouting = random.pick(Self.ordered)
            if random.chance(750) {
                declared = Self.withComponents(random.next() % 5, isSQL: isSQL)
            }
        case .tag: (wholeRouting, drawnRouting) = (.hash(groups: 1), random.pick(Self.hashed))
        case .firstLetter where random.chance(500):
            (wholeRouting, drawnRouting) = (.custom(groups: 1), .custom(groups: 2))
            undeclared = Version(ByHash.self, .nothing, isSQL: false)
            declared = Version(AsOnePartition<ByHash>.self, .wholeKeyspace, isSQL: false)
        case .firstLetter:
            (wholeRouting, drawnRouting) = (.custom(borders: []), .custom(borders: [153, 157]))
            undeclared = Version(ByOrder.self, .nothing, isSQL: false)
            declared = Version(AsOnePartition<ByOrder>.self, .wholeKeyspace, isSQL: false)
        }
        // The groups with which a keyspace begins divide this partition too.
        let beginsDeclared: Bool = declared.declaration == .wholeKeyspace && random.chance(150)
        first = beginsDeclared ? declared : undeclared
        guard !beginsDeclared, random.chance(position == .key ? 900 : 600) else { return }
        next = declared
        beginsWithLinks = position == .key && random.chance(400)
    }

    private static func withComponents(_ choice: UInt64, isSQL: Bool) -> Version {
        switch choice {
        case 0: Version(ByWholeKey.self, .wholeKey, isSQL: isSQL)
        case 1: Version(ByFolder.self, .components(2), isSQL: isSQL)
        default: Version(ByTenant.self, .components(1), isSQL: isSQL)
        }
    }
}

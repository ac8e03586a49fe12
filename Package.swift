// swift-tools-version: 6.2
import PackageDescription

/// Settings of every target of ours. The Makefile turns warnings into errors, so that programs
/// that depend on this package don't inherit that. `scripts/check-manifest` keeps it so.
let ours: [SwiftSetting] = [.swiftLanguageMode(.v6)]

/// What `kraft-node --version` says. From the Makefile: SwiftPM would keep an old one.
let commit = Context.environment["KRAFT_COMMIT"] ?? "unknown"

/// The tests that the package has, because SwiftPM compiles all of them together: "all", or the
/// names of test targets with spaces between them. The default is the first tier.
let chosenTests: [String]? =
    Context.environment["KRAFT_TESTS"]?.split(separator: " ").map(String.init)

/// The tests of `make test` and of a plain `swift test`, without their folders called `Searches`.
let firstTier: [String] = [
    "RaftCoreTests", "KraftRoutingTests", "KraftEngineTests", "KraftTestKitTests",
    "KraftSmokeTests",
]
let searches: [String] = chosenTests == nil ? ["Searches"] : []

/// Settings of tests. Without optimization they compile in a quarter of the time. SwiftPM insists
/// on an index of tests, but doesn't need one of the system's modules.
let tests: [SwiftSetting] =
    ours + [
        .unsafeFlags(["-Onone", "-no-emit-module-separately-wmo", "-index-ignore-system-modules"])
    ]

/// `make test-all` tests kraft-bench but measures nothing with it, so it saves the optimization.
let bench: [SwiftSetting] =
    Context.environment["KRAFT_BENCH"] == "unoptimized" ? ours + [.unsafeFlags(["-Onone"])] : ours

let argumentParser = Target.Dependency.product(
    name: "ArgumentParser", package: "swift-argument-parser", condition: .when(traits: ["Tools"]))

let logging = Target.Dependency.product(name: "Logging", package: "swift-log")

let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")

let configuration = Target.Dependency.product(
    name: "Configuration", package: "swift-configuration",
    condition: .when(traits: ["Configuration"]))

let hummingbird = Target.Dependency.product(
    name: "Hummingbird", package: "hummingbird",
    condition: .when(traits: ["Hummingbird"]))

/// A module that is named after its folder. It may import what it depends on, directly or not.
/// `scripts/lint` checks that, and that no module depends on a higher floor.
@MainActor func module(_ path: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(
        name: name(of: path), dependencies: dependencies, path: path, exclude: ["README.md"],
        swiftSettings: ours)
}

@MainActor func program(_ path: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(
        name: name(of: path), dependencies: dependencies, path: path, exclude: ["README.md"],
        swiftSettings: ours)
}

/// The tests in `Tests/<name>Tests`. Unless `target` says otherwise, they test the module `name`.
@MainActor func test(
    _ name: String, of target: String? = nil, _ dependencies: [Target.Dependency] = [],
    exclude: [String] = []
) -> Target {
    .testTarget(
        name: name + "Tests", dependencies: [.target(name: target ?? name)] + dependencies,
        exclude: exclude, swiftSettings: tests)
}

func name(of path: String) -> String { String(path.reversed().prefix { $0 != "/" }.reversed()) }

let package = Package(
    name: "kraft",
    platforms: [.macOS(.v26)],
    products: [
        .library(name: "Kraft", targets: ["Kraft"]),
        .library(name: "KraftServer", targets: ["KraftServer", "Kraft"]),
        .library(name: "KraftClient", targets: ["KraftClient"]),
        .library(name: "KraftKeyValue", targets: ["KraftKeyValue"]),
        .library(name: "KraftCache", targets: ["KraftCache", "Kraft"]),
        .library(name: "KraftQueue", targets: ["KraftQueue"]),
        .library(name: "KraftVectors", targets: ["KraftVectors"]),
        .library(name: "KraftVectorService", targets: ["KraftVectorService"]),
        // Only these four need OpenSSL, and only the first needs Lua.
        .library(name: "KraftKeyValueService", targets: ["KraftKeyValueService", "KraftCache"]),
        .library(name: "KraftQueueService", targets: ["KraftQueueService"]),
        .library(name: "KraftTLS", targets: ["KraftTLS"]),
        .library(name: "KraftTokens", targets: ["KraftTokens"]),
        // Only this one needs SQLite.
        .library(name: "KraftSQLite", targets: ["KraftSQLite"]),
        // These two offer nothing without their traits, Configuration and Hummingbird.
        .library(name: "KraftSettings", targets: ["KraftSettings"]),
        .library(name: "KraftHummingbird", targets: ["KraftHummingbird"]),
        .library(name: "KraftTestKit", targets: ["KraftTestKit"]),
        .executable(name: "kraft-node", targets: ["kraft-node"]),
        .executable(name: "kraft-bench", targets: ["kraft-bench"]),
    ],
    traits: [
        .trait(name: "Tools", description: "kraft-node, kraft-bench and kraft-chaos can be built"),
        .trait(name: "Configuration", description: "KraftSettings reads a ConfigReader"),
        .trait(name: "Hummingbird", description: "KraftHummingbird has sessions and routes"),
        .default(enabledTraits: ["Tools"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.7.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.3.0"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.1.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.5.0"),
        .package(url: "https://github.com/jpsim/Yams", from: "6.0.0"),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
        .package(
            url: "https://github.com/apple/swift-configuration", from: "1.4.0",
            traits: []),
        .package(
            url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.0", traits: []),
    ],
    targets: [
        // C: system libraries, and the thin shim over libuv.
        .systemLibrary(
            name: "CKraftLibuv", path: "CSources/CKraftLibuv", pkgConfig: "libuv",
            providers: [.apt(["libuv1-dev"]), .brew(["libuv"])]),
        .systemLibrary(
            name: "CKraftXXHash", path: "CSources/CKraftXXHash", pkgConfig: "libxxhash",
            providers: [.apt(["libxxhash-dev"]), .brew(["xxhash"])]),
        .systemLibrary(
            name: "CKraftOpenSSL", path: "CSources/CKraftOpenSSL", pkgConfig: "openssl",
            providers: [.apt(["libssl-dev"]), .brew(["openssl@3"])]),
        // Optional, and either name will do. Fedora and MacPorts have only the second.
        .systemLibrary(
            name: "CKraftLibLua", path: "CSources/CKraftLibLua", pkgConfig: "lua5.1 lua-5.1",
            providers: [.apt(["liblua5.1-0-dev"])]),
        .systemLibrary(
            name: "CKraftSQLite", path: "CSources/CKraftSQLite", pkgConfig: "sqlite3",
            providers: [.apt(["libsqlite3-dev"]), .brew(["sqlite"])]),
        .target(
            name: "CKraftLua", dependencies: ["CKraftLibLua"], path: "CSources/CKraftLua",
            exclude: ["README.md"]),
        .target(
            name: "CKraftUV", dependencies: ["CKraftLibuv"], path: "CSources/CKraftUV",
            exclude: ["README.md"]),

        .target(name: "CKraftPage", path: "CSources/CKraftPage", exclude: ["README.md"]),

        .target(
            name: "CKraftHash", dependencies: ["CKraftXXHash"], path: "CSources/CKraftHash",
            exclude: ["README.md"]),
        .target(name: "CKraftThread", path: "CSources/CKraftThread", exclude: ["README.md"]),

        .target(name: "CKraftVectors", path: "CSources/CKraftVectors", exclude: ["README.md"]),

        .target(
            name: "CKraftVersion", path: "CSources/CKraftVersion",
            cSettings: [.define("KRAFT_COMMIT", to: "\"\(commit)\"")]),

        // No IO, clock, dice or tasks.
        module("Sources/Values/RaftCore", []),
        module("Sources/Values/KraftRouting", ["CKraftXXHash"]),
        module("Sources/Values/KraftBase", ["RaftCore", "KraftRouting", "CKraftThread"]),
        module("Sources/Values/KraftTransactions", ["KraftBase"]),
        module(
            "Sources/Values/KraftMachines",
            ["KraftTransactions", "CKraftXXHash", "CKraftHash", "CKraftThread"]),
        module("Sources/Values/KraftEngineTypes", ["KraftBase"]),
        module("Sources/Values/KraftEngine", ["KraftEngineTypes", "KraftMachines", deque]),
        module("Sources/Values/KraftDirectory", ["KraftEngineTypes", "KraftMachines"]),
        module("Sources/Values/KraftHTTP", []),
        module("Sources/Values/KraftBodies", ["KraftBase"]),

        // Async, threads, sockets, files.
        module("Sources/Runtime/KraftLoop", ["CKraftUV"]),
        module("Sources/Runtime/KraftTLS", ["CKraftOpenSSL", "KraftLoop", "KraftBase", logging]),
        module("Sources/Runtime/KraftSQLite", ["CKraftSQLite", "KraftMachines"]),
        module(
            "Sources/Runtime/KraftKeyspaces",
            ["KraftTransactions", .product(name: "Tracing", package: "swift-distributed-tracing")]),
        module("Sources/Runtime/KraftCalls", ["KraftKeyspaces", "KraftEngine"]),
        module(
            "Sources/Runtime/KraftCoordination",
            [
                "KraftKeyspaces", "KraftMachines",
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        module(
            "Sources/Runtime/KraftControl",
            ["KraftCalls", "KraftDirectory", "KraftCoordination", logging]),
        module(
            "Sources/Runtime/KraftMultiRaft",
            ["KraftControl", "KraftLoop", .product(name: "Metrics", package: "swift-metrics")]),
        // What programs import: names of the modules above, and nothing else.
        module("Sources/Runtime/Kraft", ["KraftMultiRaft"]),
        module("Sources/Runtime/KraftSettings", ["KraftMultiRaft", configuration]),
        module("Sources/Runtime/KraftHTTPClient", ["KraftLoop", "KraftHTTP"]),
        // For programs outside the cluster. Links no engine.
        module(
            "Sources/Runtime/KraftClient", ["KraftCoordination", "KraftHTTPClient", "KraftBodies"]),

        module(
            "Sources/Server/KraftServer",
            ["KraftMultiRaft", "KraftHTTP", "KraftBodies", "CKraftPage"]),
        module("Sources/Server/KraftTokens", ["KraftServer", "KraftTLS"]),

        module("Sources/Services/KeyValue/KraftKeyValue", ["KraftMachines"]),
        module("Sources/Services/KeyValue/KraftRedis", ["KraftKeyValue"]),
        module("Sources/Services/KeyValue/KraftKeyValueCalls", ["KraftKeyValue", "KraftCalls"]),
        module("Sources/Services/KeyValue/KraftCache", ["KraftKeyValueCalls", "KraftMultiRaft"]),
        module(
            "Sources/Services/KeyValue/KraftKeyValueService",
            ["KraftServer", "KraftCache", "KraftRedis", "KraftTLS", "CKraftLua"]),

        module("Sources/Services/Queue/KraftQueueMachine", ["KraftMachines"]),
        module("Sources/Services/Queue/KraftQueue", ["KraftQueueMachine", "KraftClient"]),
        module(
            "Sources/Services/Queue/KraftQueueService",
            ["KraftQueue", "KraftQueueMachine", "KraftTokens"]),

        module(
            "Sources/Services/Vector/KraftVectorMachine",
            ["KraftMachines", "KraftBodies", "CKraftVectors"]),
        module("Sources/Services/Vector/KraftVectors", ["KraftVectorMachine", "KraftClient"]),
        module("Sources/Services/Vector/KraftVectorService", ["KraftVectors", "KraftServer"]),

        module(
            "Sources/Services/Hummingbird/KraftHummingbird",
            ["Kraft", "KraftCache", "KraftServer", "KraftHTTPClient", hummingbird]),

        // Clusters of real processes, and load on them: for the demo, benchmarks and tests.
        module("Sources/Programs/KraftHarness", ["KraftHTTPClient"]),
        program(
            "Sources/Programs/kraft-node",
            [
                "KraftKeyValueService", "KraftQueueService", "KraftVectorService", "KraftHarness",
                "KraftHTTPClient", "KraftSettings",
                "CKraftVersion",
                argumentParser,
                .product(name: "Yams", package: "Yams", condition: .when(traits: ["Tools"])),
            ]),

        // Programs like any other: they import only products.
        .executableTarget(
            name: "first-program", dependencies: ["Kraft"], path: "Examples/FirstProgram",
            swiftSettings: ours),
        .executableTarget(
            name: "booking", dependencies: ["Kraft", "KraftServer", "KraftQueueService"],
            path: "Examples/Booking", exclude: ["README.md", "kill-nodes"], swiftSettings: ours),
        .executableTarget(
            name: "tenants", dependencies: ["Kraft", "KraftServer"], path: "Examples/Tenants",
            exclude: ["README.md", "sign-up"], swiftSettings: ours),
        .executableTarget(
            name: "accounts", dependencies: ["Kraft", "KraftServer"], path: "Examples/Accounts",
            exclude: ["README.md", "grow-and-shrink"], swiftSettings: ours),
        .executableTarget(
            name: "ledger", dependencies: ["Kraft", "KraftServer", "KraftSQLite"],
            path: "Examples/Ledger",
            exclude: ["README.md", "nodes.sh", "outgrow-memory", "roll-out"], swiftSettings: ours),

        // The simulator: the same engine on simulated network, disk and clock.
        module("Sources/Testing/KraftTestKit", ["KraftControl", "KraftBodies", "KraftSeeds"]),
        module("Sources/Testing/KraftSeeds", []),

        // Runs of the simulator that need more than the engine. Users' tests don't.
        module(
            "Tests/Checks/BugHunting/KraftSwarm",
            [
                "KraftTestKit", "KraftKeyValueCalls", "KraftRedis", "KraftQueue",
                "KraftCoordination", "KraftSQLite",
            ]),
        program("Tests/Checks/BugHunting/kraft-sim", ["KraftSwarm", "KraftHarness"]),
        // All states that a few replicas can reach, with the same core.
        program("Tests/Checks/BugHunting/kraft-explore", ["RaftCore", "KraftHarness"]),
        // A node with mistakes, for the release's checks `advice` and `newer-sqlite`.
        program(
            "Tests/Checks/BugHunting/faulty-node",
            ["Kraft", "KraftServer", "KraftSQLite", "CKraftSQLite"]),
        // Real nodes under fire, and their history checked.
        program(
            "Tests/Checks/BugHunting/kraft-chaos",
            ["KraftTestKit", "KraftHarness", argumentParser]),

        .executableTarget(
            name: "kraft-bench",
            dependencies: [
                "KraftMultiRaft", "KraftKeyValue", "KraftDirectory", "KraftHarness",
                "KraftVectorMachine", "KraftSQLite", "CKraftSQLite", "KraftCache", "KraftServer",
                "KraftHTTPClient",
                argumentParser,
                .product(
                    name: "Histogram", package: "hdrhistogram-swift",
                    condition: .when(traits: ["Tools"])),
            ],
            path: "Benchmarks/kraft-bench", swiftSettings: bench),
        .executableTarget(
            name: "kraft-guard", dependencies: ["KraftEngine", "KraftRouting", "RaftCore"],
            path: "Benchmarks/kraft-guard", exclude: ["thresholds.txt"], swiftSettings: ours),

        test("RaftCore", exclude: ["Dialogues"]),
        test("KraftRouting"),
        test("KraftBase"),
        test("KraftTransactions"),
        test("KraftMachines", ["KraftSeeds"]),
        .testTarget(
            name: "KraftMachinesSearchTests", dependencies: ["KraftKeyValue", "KraftSeeds"],
            // Its searches need the optimization of a release build.
            swiftSettings: ours),
        test("KraftEngine", ["KraftTestKit"], exclude: searches),
        test("KraftDirectory", ["KraftSeeds"]),
        test("KraftHTTP", ["KraftSeeds"], exclude: ["h11_oracle.py"]),
        test("KraftBodies", ["KraftSeeds"]),
        test("KraftLoop", exclude: ["README.md"]),
        test("KraftTLS"),
        test("KraftSQLite", ["KraftSeeds"]),
        test("KraftKeyspaces", ["KraftSeeds"]),
        test(
            "KraftCalls",
            [
                "KraftTestKit", "KraftSQLite", "KraftQueue",
                .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
            ]),
        test("KraftCoordination", ["KraftTestKit"]),
        test("KraftControl", ["KraftTestKit", "KraftCache"]),
        test(
            "KraftMultiRaft",
            ["Kraft", "KraftCache", "KraftClient", "KraftHarness", "KraftSQLite"],
            exclude: ["README.md"]),
        test("KraftSettings"),
        test("KraftHTTPClient"),
        test("KraftClient", exclude: ["README.md"]),
        test("KraftServer", ["KraftKeyValueService"]),
        test("KraftKeyValue", ["KraftSeeds"]),
        test("KraftRedis", ["KraftSeeds"]),
        test("KraftCache", ["KraftTestKit", "KraftQueueMachine", "KraftCoordination"]),
        test("KraftKeyValueService", ["KraftSeeds"]),
        test("KraftQueueMachine", ["KraftSeeds"]),
        test("KraftQueueService", ["KraftKeyValueService"]),
        test("KraftVectorMachine", ["KraftSeeds"]),
        test("KraftHarness", ["KraftSeeds"]),
        test("KraftNode", of: "kraft-node", ["kraft-chaos", "ledger"]),
        // The program of the newest release, which `make test` links too, needs KraftSQLite.
        test("KraftSmoke", of: "kraft-node", ["first-program", "KraftSQLite"]),
        test("KraftTestKit", ["KraftSwarm"], exclude: searches),
        test("KraftSwarm", ["kraft-sim"]),
        test("KraftExplore", of: "kraft-explore"),
        test("KraftChaos", of: "kraft-chaos"),
        test("KraftBench", of: "kraft-bench"),
    ]
)

if chosenTests != ["all"] {
    // A misspelt name must not pass as a run without those tests.
    for name in chosenTests ?? [] {
        guard package.targets.contains(where: { $0.isTest && $0.name == name }) else {
            fatalError("KRAFT_TESTS: there is no test target '\(name)'")
        }
    }
    package.targets.removeAll { $0.isTest && !(chosenTests ?? firstTier).contains($0.name) }
}

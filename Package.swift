// swift-tools-version: 6.2
import PackageDescription

/// Settings of every target of ours. The Makefile turns warnings into errors, so that programs
/// that depend on this package don't inherit that. `scripts/check-manifest` keeps it so.
let ours: [SwiftSetting] = [.swiftLanguageMode(.v6)]

/// What `kraft-node --version` says. From the Makefile: SwiftPM would keep an old one.
let commit = Context.environment["KRAFT_COMMIT"] ?? "unknown"

/// Settings of tests that mostly wait for real nodes. They compile in a quarter of the time.
let waiting = ours + [.unsafeFlags(["-Onone"])]

/// `make demo` makes a debug build in which only what each write passes through is optimized. That
/// is ready much sooner (`scripts/demo-time`).
let isDemo = Context.environment["KRAFT_DEMO"] != nil
let busy = isDemo ? ours + [.unsafeFlags(["-O", "-wmo", "-num-threads", "2"])] : ours

/// The largest module. Without `-wmo`, its files compile side by side; the code is a little slower.
let engine = isDemo ? ours + [.unsafeFlags(["-O"])] : ours

let argumentParser = Target.Dependency.product(
    name: "ArgumentParser", package: "swift-argument-parser", condition: .when(traits: ["Tools"]))

let package = Package(
    name: "kraft",
    platforms: [.macOS(.v26)],
    products: [
        .library(name: "Kraft", targets: ["Kraft"]),
        .library(name: "KraftMultiRaft", targets: ["KraftMultiRaft"]),
        .library(name: "KraftClient", targets: ["KraftClient"]),
        // Released programs that depend on this product alone import KraftEngine.
        .library(name: "KraftKeyValue", targets: ["KraftKeyValue", "KraftEngine"]),
        .library(name: "KraftTestKit", targets: ["KraftTestKit"]),
        .executable(name: "kraft-node", targets: ["kraft-node"]),
        .executable(name: "kraft-bench", targets: ["kraft-bench"]),
    ],
    traits: [
        .trait(name: "Tools", description: "kraft-node, kraft-bench and kraft-chaos can be built"),
        .default(enabledTraits: ["Tools"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-log", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.5.0"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.1.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.5.0"),
        .package(url: "https://github.com/jpsim/Yams", from: "6.0.0"),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.1.0"),
    ],
    targets: [
        // C: system libraries, and the thin shim over libuv.
        .systemLibrary(
            name: "CLibuv", path: "CSources/CLibuv", pkgConfig: "libuv",
            providers: [.apt(["libuv1-dev"]), .brew(["libuv"])]),
        .systemLibrary(
            name: "CXXHash", path: "CSources/CXXHash", pkgConfig: "libxxhash",
            providers: [.apt(["libxxhash-dev"]), .brew(["xxhash"])]),
        .target(
            name: "CKraftUV", dependencies: ["CLibuv"], path: "CSources/CKraftUV",
            exclude: ["README.md"]),

        .target(
            name: "CKraftVersion", path: "CSources/CKraftVersion",
            cSettings: [.define("KRAFT_COMMIT", to: "\"\(commit)\"")]),

        // Values: no IO, clock, dice or tasks.
        .target(name: "RaftCore", exclude: ["README.md"], swiftSettings: busy),
        .target(
            name: "KraftRouting", dependencies: ["CXXHash"], exclude: ["README.md"],
            swiftSettings: busy),
        .target(
            name: "KraftBase", dependencies: ["RaftCore", "KraftRouting"], exclude: ["README.md"],
            swiftSettings: busy),
        .target(
            name: "KraftMachines",
            dependencies: ["KraftBase", "KraftRouting", "RaftCore", "CXXHash"],
            exclude: ["README.md"], swiftSettings: busy),
        .target(
            name: "KraftEngine",
            dependencies: [
                "KraftMachines", "RaftCore", "KraftRouting", "CXXHash",
                .product(name: "DequeModule", package: "swift-collections"),
            ], exclude: ["README.md"], swiftSettings: engine),
        .target(
            name: "KraftDeprecated", dependencies: ["KraftMachines"], exclude: ["README.md"],
            swiftSettings: ours),
        .target(
            name: "KraftKeyValue", dependencies: ["KraftMachines", "CXXHash"],
            exclude: ["README.md"], swiftSettings: busy),

        .target(
            name: "KraftDirectory", dependencies: ["KraftMachines", "KraftRouting", "RaftCore"],
            exclude: ["README.md"], swiftSettings: ours),
        .target(
            name: "KraftReports", dependencies: ["KraftDirectory", "KraftEngine", "RaftCore"],
            exclude: ["README.md"], swiftSettings: ours),

        .target(name: "KraftHTTP", exclude: ["README.md"], swiftSettings: ours),

        .target(
            name: "KraftRedis", dependencies: ["KraftKeyValue", "KraftBase"],
            exclude: ["README.md"], swiftSettings: busy),

        // Shells: async, threads, sockets, files.
        .target(
            name: "KraftKeyspaces", dependencies: ["KraftBase", "KraftRouting", "RaftCore"],
            exclude: ["README.md"], swiftSettings: ours),
        .target(
            name: "KraftLoop", dependencies: ["CKraftUV"], exclude: ["README.md"],
            swiftSettings: ours),
        .target(
            name: "KraftMultiRaft",
            dependencies: [
                "KraftEngine", "KraftKeyspaces", "KraftRouting", "KraftLoop", "KraftDeprecated",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Metrics", package: "swift-metrics"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ], exclude: ["README.md"], swiftSettings: ours),
        // What programs import: names of the modules above, and nothing else.
        .target(
            name: "Kraft",
            dependencies: [
                "KraftMultiRaft", "KraftKeyspaces", "KraftEngine", "KraftMachines", "KraftBase",
                "KraftRouting", "RaftCore",
            ],
            exclude: ["README.md"], swiftSettings: ours),
        .target(
            name: "KraftAdmin",
            dependencies: [
                "KraftMultiRaft", "KraftKeyValue", "KraftDirectory", "KraftReports", "KraftLoop",
                "KraftHTTP", "KraftRedis",
            ], exclude: ["README.md"], swiftSettings: ours),
        .target(
            name: "KraftHTTPClient", dependencies: ["KraftLoop", "KraftHTTP"],
            exclude: ["README.md"], swiftSettings: ours),
        // For programs outside the cluster. Links no engine.
        .target(
            name: "KraftClient",
            dependencies: [
                "KraftKeyspaces", "KraftBase", "KraftRouting", "RaftCore", "KraftLoop",
                "KraftHTTPClient",
            ], exclude: ["README.md"], swiftSettings: ours),
        // The demo's writes, and what must be there after them.
        .target(
            name: "KraftLoad", dependencies: ["KraftLoop", "KraftRedis"], exclude: ["README.md"],
            swiftSettings: busy),
        .executableTarget(
            name: "kraft-node",
            dependencies: [
                "KraftAdmin", "KraftLoad", "KraftHTTPClient", "KraftMultiRaft", "KraftKeyValue",
                "KraftLoop", "KraftDirectory", "CKraftVersion",
                .product(name: "Yams", package: "Yams", condition: .when(traits: ["Tools"])),
                argumentParser,
            ], exclude: ["README.md"], swiftSettings: ours),

        // What the programs that look for bugs have in common.
        .target(name: "KraftConsole", exclude: ["README.md"], swiftSettings: ours),

        // The simulator: the same engine on simulated network, disk and clock.
        .target(
            name: "KraftTestKit", dependencies: ["KraftEngine"], exclude: ["README.md"],
            swiftSettings: ours),
        // Runs of the simulator that need more than the engine. Users' tests don't.
        .target(
            name: "KraftSwarm",
            dependencies: ["KraftTestKit", "KraftDirectory", "KraftReports", "KraftKeyValue"],
            exclude: ["README.md"], swiftSettings: ours),
        .executableTarget(
            name: "kraft-sim", dependencies: ["KraftSwarm", "KraftTestKit", "KraftConsole"],
            exclude: ["README.md"], swiftSettings: ours),

        // All states that a few replicas can reach, with the same core.
        .executableTarget(
            name: "kraft-explore", dependencies: ["RaftCore", "KraftConsole"],
            exclude: ["README.md"], swiftSettings: ours),

        // Real nodes under fire, and their history checked.
        .executableTarget(
            name: "kraft-chaos",
            dependencies: [
                "KraftTestKit", "KraftConsole", "KraftHTTPClient", "KraftLoop",
                argumentParser,
            ], exclude: ["README.md"], swiftSettings: ours),

        .executableTarget(
            name: "kraft-bench",
            dependencies: [
                "KraftMultiRaft", "KraftKeyValue", "KraftDirectory", "KraftLoop",
                argumentParser,
                .product(
                    name: "Histogram", package: "hdrhistogram-swift",
                    condition: .when(traits: ["Tools"])),
            ],
            path: "Benchmarks/kraft-bench", swiftSettings: ours),
        .executableTarget(
            name: "kraft-guard", dependencies: ["KraftEngine", "KraftRouting", "RaftCore"],
            path: "Benchmarks/kraft-guard", exclude: ["thresholds.txt"], swiftSettings: ours),

        .testTarget(
            name: "RaftCoreTests", dependencies: ["RaftCore", "kraft-explore"],
            exclude: ["Dialogues"], swiftSettings: ours),
        .testTarget(
            name: "KraftRoutingTests", dependencies: ["KraftRouting"], swiftSettings: ours),
        .testTarget(
            name: "KraftEngineTests", dependencies: ["KraftEngine", "KraftTestKit"],
            swiftSettings: ours),
        .testTarget(
            name: "KraftLoopTests", dependencies: ["KraftLoop"], exclude: ["README.md"],
            swiftSettings: ours),
        .testTarget(
            name: "KraftHTTPTests", dependencies: ["KraftHTTP", "KraftTestKit"],
            exclude: ["h11_oracle.py"], swiftSettings: ours),
        .testTarget(
            name: "KraftRedisTests", dependencies: ["KraftRedis", "KraftKeyValue", "KraftTestKit"],
            swiftSettings: ours),
        .testTarget(
            name: "KraftDirectoryTests", dependencies: ["KraftDirectory", "KraftTestKit"],
            swiftSettings: ours),
        .testTarget(
            name: "KraftKeyValueTests",
            dependencies: ["KraftKeyValue", "KraftMachines", "KraftTestKit"],
            swiftSettings: ours),
        .testTarget(
            name: "KraftTestKitTests",
            dependencies: ["KraftTestKit", "KraftSwarm", "KraftKeyValue", "kraft-sim"],
            swiftSettings: ours),
        .testTarget(
            name: "KraftMultiRaftTests",
            dependencies: ["Kraft", "KraftMultiRaft", "KraftKeyValue", "KraftClient"],
            exclude: ["README.md"], swiftSettings: waiting),
        .testTarget(
            name: "KraftClientTests",
            dependencies: ["KraftClient", "KraftHTTPClient", "KraftKeyspaces", "KraftTestKit"],
            exclude: ["README.md"], swiftSettings: ours),
        .testTarget(
            name: "KraftBenchTests",
            dependencies: [
                "kraft-bench",
                argumentParser,
            ], swiftSettings: ours),
        .testTarget(
            name: "KraftNodeTests",
            dependencies: [
                "kraft-node", "kraft-chaos", "KraftAdmin", "KraftClient", "KraftDirectory",
                "KraftHTTP", "KraftHTTPClient", "KraftLoad", "KraftMultiRaft", "KraftReports",
                "KraftTestKit",
            ], swiftSettings: waiting),
    ]
)

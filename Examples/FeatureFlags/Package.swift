// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "feature-flags",
    platforms: [.macOS(.v26)],
    dependencies: [
        // In your own package: .package(url: "…/kraft", from: "…")
        .package(name: "kraft", path: "../..", traits: []),
        .package(
            url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.0", traits: []),
        .package(url: "https://github.com/apple/swift-log", from: "1.6.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
    ],
    targets: [
        .target(
            name: "Flags", dependencies: [.product(name: "Kraft", package: "kraft")]),
        .executableTarget(
            name: "flag-server",
            dependencies: [
                "Flags",
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        .testTarget(
            name: "FlagsTests",
            dependencies: [
                "Flags", .product(name: "Kraft", package: "kraft"),
                .product(name: "KraftTestKit", package: "kraft"),
            ]),
    ]
)

// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "sessions",
    platforms: [.macOS(.v26)],
    dependencies: [
        .package(name: "kraft", path: "../..", traits: ["Hummingbird", "Configuration"]),
        .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
    ],
    targets: [
        .executableTarget(
            name: "session-server",
            dependencies: [
                .product(name: "KraftHummingbird", package: "kraft"),
                .product(name: "KraftSettings", package: "kraft"),
                .product(name: "KraftTokens", package: "kraft"),
                .product(name: "Configuration", package: "swift-configuration"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        .executableTarget(
            name: "library-check",
            dependencies: [
                .product(name: "KraftHummingbird", package: "kraft"),
                .product(name: "KraftSettings", package: "kraft"),
                .product(name: "Configuration", package: "swift-configuration"),
            ]),
    ]
)

import Foundation
import Kraft
import KraftServer
import ServiceLifecycle

func flag(_ name: String) -> String {
    CommandLine.arguments.drop { $0 != name }.dropFirst().first ?? ""
}

// Standard input closes when the driver ends, however that happens.
Thread.detachNewThread {
    while readLine() != nil {}
    _exit(1)
}

let peers: [(NodeID, String)] = flag("--peers").split(separator: ",").map {
    (NodeID(UInt32($0.prefix(1)) ?? 0), String($0.dropFirst(2)))
}
var configuration = KraftConfiguration(
    node: NodeID(UInt32(flag("--id")) ?? 0), dataDirectory: flag("--data-dir"),
    listen: flag("--listen"), peers: Dictionary(uniqueKeysWithValues: peers), placement: .automatic)
// A node that was down for a moment needs snapshots.
configuration.snapshots.entryLimit = 40
configuration.snapshots.tailEntries = 5
configuration.snapshots.graceEntries = 20

do {
    let kraft = try KraftMultiRaft(configuration)
    let server = KraftServer(kraft, http: flag("--http"), services: [AccountService(kraft)])
    try await ServiceGroup(
        services: [kraft, server], gracefulShutdownSignals: [.sigterm], logger: configuration.logger
    ).run()
} catch {
    FileHandle.standardError.write(Data("failed: \(error)\n".utf8))
    exit(1)
}

import Foundation
import KraftMultiRaft

/// A node without peers, in a file that imports only `KraftMultiRaft`.
func useOneNode() async throws {
    let folder = NSTemporaryDirectory() + "/kraft-release-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let address = try freeAddresses(1)[0]
    var configuration = KraftConfiguration(
        node: 1, dataDirectory: folder, listen: address, peers: [1: address])
    configuration.logger.logLevel = .error
    configuration.requestTimeout = .seconds(30)
    let kraft = try KraftMultiRaft(configuration)
    try await kraft.start()
    let visits: Group<Tally> = try await kraft.createGroup("visits") { Tally() }
    try expect(try await visits.propose(2), is: 2)
    try expect(try await visits.read(.sum, ReadConsistency.linearizable), is: 2)
    await kraft.shutdown()
}

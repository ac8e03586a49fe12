import KraftMultiRaft
import KraftServer
import KraftVectors

/// Bounds the memory of the requests that the service has parsed. The port counts only the bytes of
/// their bodies, and parsed values take up to forty times as much.
struct BodyMemory: Sendable {
    /// The most that a value takes, as the only member of an object.
    private static let valueBytes: Int = 128
    /// A request that needs less never waits. That includes a search with 4,096 dimensions.
    private static let freeBytes: Int = 512 << 10

    /// Nil on a node without a memory limit.
    private let budget: MemoryBudget?
    /// The most JSON values in one request.
    let valueLimit: Int

    init(nodeLimitBytes: Int?) {
        budget = nodeLimitBytes.map { MemoryBudget(limitBytes: $0 / 8) }
        valueLimit = min(VectorOperation.valueLimit, (nodeLimitBytes ?? .max) / 512)
    }

    /// Runs `work` once there is memory to parse the request's body. Throws `overloaded` if there is
    /// none before the request's deadline.
    func reserving(for request: ServerRequest, _ work: () async throws -> JSON) async throws -> JSON
    {
        guard let budget, case let byteCount = estimate(request.body), byteCount > Self.freeBytes
        else { return try await work() }
        return try await budget.reserving(byteCount, until: request.deadline, work)
    }

    /// Each value but the first follows a comma or an opening bracket.
    private func estimate(_ body: [UInt8]) -> Int {
        var valueBytes: Int = 0
        for byte in body {
            valueBytes &+= byte == UInt8(ascii: ",") ? MemoryLayout<JSON.Member>.stride : 0
            valueBytes &+= byte | 0x20 == UInt8(ascii: "{") ? Self.valueBytes : 0
        }
        return 2 * body.count + min(valueBytes, valueLimit * Self.valueBytes)
    }
}

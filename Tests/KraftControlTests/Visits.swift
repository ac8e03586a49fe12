import KraftControl
import KraftTestKit
import Testing

protocol Declaration: Sendable {
    static var partitionKey: PartitionKey { get }
}

enum Undeclared: Declaration { static let partitionKey = PartitionKey.undeclared }
enum ByKey: Declaration { static let partitionKey = PartitionKey.wholeKey }
enum AsOne: Declaration { static let partitionKey = PartitionKey.wholeKeyspace }
enum ByTenant: Declaration {
    static let partitionKey = PartitionKey.components(1, separator: "/")
}

/// One program with any declaration. A command counts a visit to each of its keys, and is routed by the first.
struct Visits<Declared: Declaration>: RecordStateMachine {
    static var typeName: String { "Visits" }
    static var partitionKey: PartitionKey { Declared.partitionKey }
    var records = Records<Int>()

    struct Visit: Codable, BinaryCodable, ExpressibleByStringInterpolation {
        var keys: [String]
        init(_ keys: String...) { self.keys = keys }
        init(stringLiteral key: String) { keys = [key] }
    }

    static func key(of visit: Visit) -> String { visit.keys[0] }
    mutating func apply(_ visit: Visit, at context: ApplyContext) -> Int {
        for key in visit.keys { records[key, default: 0] += 1 }
        return records[visit.keys[0]] ?? 0
    }
    func answer(_ key: String) -> Int { records[key] ?? 0 }
}

extension Keyspace {
    func visit<Declared>(_ keys: [String]) async throws where Schema == Visits<Declared> {
        let counts: [Int?] = await keys.mapAtOnce { try? await self.propose(.init($0)) }
        #expect(!counts.contains(nil))
    }

    func counts<Declared>(_ keys: [String]) async -> [Int?] where Schema == Visits<Declared> {
        await keys.mapAtOnce { try? await self.read($0) }
    }
}

/// Expects an error whose message has all these words.
func expectRefusal<Value>(
    _ code: KraftError.Code, naming words: String...,
    sourceLocation: SourceLocation = #_sourceLocation, by body: () async throws -> Value
) async {
    do {
        _ = try await body()
        Issue.record("nothing was refused", sourceLocation: sourceLocation)
    } catch {
        let refusal = error as? KraftError
        let isRight =
            refusal?.code == code && words.allSatisfy { refusal?.message.contains($0) == true }
        #expect(isRight, "\(error)", sourceLocation: sourceLocation)
    }
}

import KraftSQLite
import KraftTestKit

/// Gives a generic machine its partition key, which must be a constant of the machine's type.
package protocol DeclaredKeys: Sendable {
    static var partitionKey: PartitionKey { get }
}

extension DeclaredKeys {
    package static var partitionKey: PartitionKey { .undeclared }
}

enum Undeclared: DeclaredKeys {}

package enum ByWholeKey: DeclaredKeys {
    package static let partitionKey: PartitionKey = .wholeKey
}

package enum ByTenant: DeclaredKeys {
    package static let partitionKey: PartitionKey = .components(1, separator: "/")
}

enum ByFolder: DeclaredKeys {
    static let partitionKey: PartitionKey = .components(2, separator: "/")
}

enum ByKeyspace: DeclaredKeys {
    static let partitionKey: PartitionKey = .wholeKeyspace
}

/// The same for a machine with a key function.
enum AsOnePartition<Function: KeyPositioning>: KeyPositioning, DeclaredKeys {
    static var keyFunction: KeyFunction { Function.keyFunction }
    static var partitionKey: PartitionKey { .wholeKeyspace }
}

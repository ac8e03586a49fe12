/// A program's own function from a key to its position, such as a hash of its tenant or its time
/// bucket. Groups own intervals of positions, so keys with the same position stay in one group
/// through all splits and merges.
///
/// ```swift
/// let byTenant = KeyFunction.hashed("tenant") { key in key.prefix { $0 != "/" } }
/// let byDay = KeyFunction.ordered("day") { key in UInt64(key.prefix(8)) ?? 0 }
/// ```
///
/// The function must accept any string, and give the same result on every node and client for as
/// long as the keyspace exists. Bytes of a key that aren't UTF-8 reach it as U+FFFD.
///
/// Groups store a fingerprint of the function: a hash of its name, and of its results for some
/// fixed keys and for `samples`. A node or client with another fingerprint is refused. So name the
/// shapes of your keys in `samples`, and change neither them nor the name later.
public final class KeyFunction: Sendable {
    /// The name that messages show.
    public let name: String
    /// Identifies the function in logs, snapshots and the directory.
    package let placement: KeyPart.Placement
    private let locate: @Sendable (String) -> UInt64

    /// These are part of the disk format, because they go into the fingerprint.
    private static let probes: [String] = [
        "a", "7", "acme/users/17", "acme:users:17", "acme.users.17", "acme-users-17",
        "acme_users_17", "Acme Users#17", "users/{acme}/17", "2026-12-29T06:30:00Z/acme",
        "20261229063000/acme", "1798525800000", "someone@example.com",
    ]

    /// Spreads keys evenly by the hash of what `tag` returns. Keys with the same tag are together.
    ///
    /// - Parameter name: The function's name.
    /// - Parameter samples: Typical keys, whose results go into the fingerprint.
    /// - Parameter tag: Returns the text to hash, such as the key's tenant.
    public static func hashed<Tag: StringProtocol>(
        _ name: String, samples: [String] = [], _ tag: @escaping @Sendable (String) -> Tag
    ) -> KeyFunction where Tag: SendableMetatype {
        KeyFunction(name, samples: samples, isOrdered: false) { key in
            var text = String(tag(key))
            return text.withUTF8 { keyHash(UnsafeRawBufferPointer($0)) }
        }
    }

    /// Keeps keys in the order of the numbers that `position` returns. Each group owns a range of
    /// these numbers.
    ///
    /// - Parameter name: The function's name.
    /// - Parameter samples: Typical keys, whose results go into the fingerprint.
    /// - Parameter position: Returns the key's number, such as its day.
    public static func ordered(
        _ name: String, samples: [String] = [], _ position: @escaping @Sendable (String) -> UInt64
    ) -> KeyFunction {
        KeyFunction(name, samples: samples, isOrdered: true, position)
    }

    private init(
        _ name: String, samples: [String], isOrdered: Bool,
        _ locate: @escaping @Sendable (String) -> UInt64
    ) {
        let results: [UInt8] = (KeyFunction.probes + samples).flatMap {
            KeyPart.position(of: locate($0))
        }
        let fingerprint: UInt64 = (name.utf8 + [0] + results).withUnsafeBytes { keyHash($0) }
        (self.name, self.locate) = (name, locate)
        placement = KeyPart.Placement(fingerprint: fingerprint, isOrdered: isOrdered)
    }

    @inline(never)
    func position(of key: UnsafeRawBufferPointer) -> UInt64 {
        locate(String(decoding: key, as: UTF8.self))
    }
}

/// A keyspace's schema, or its state machine, that places keys by its own function. Open such a
/// keyspace with `KeyspaceRouting.custom(groups:)` or `KeyspaceRouting.custom(borders:)`.
///
/// ```swift
/// enum Orders: KeyPositioning {
///     static let keyFunction = KeyFunction.hashed("tenant") { $0.prefix { $0 != "/" } }
/// }
/// ```
public protocol KeyPositioning {
    /// The function from a key to its position. Nodes and clients must have the same.
    static var keyFunction: KeyFunction { get }
}

extension KeyFunction {
    /// The function of a schema or state machine; nil unless it is `KeyPositioning`.
    package static func of(_ type: Any.Type) -> KeyFunction? {
        (type as? any KeyPositioning.Type)?.keyFunction
    }
}

extension Router {
    /// A router whose groups own intervals of a function's positions.
    ///
    /// - Parameter starts: The first position of each group, ascending from 0.
    package static func custom(
        _ function: KeyFunction, groups: [GroupName], starts: [UInt64]
    ) throws(RoutingError) -> Router {
        precondition(starts.count == groups.count && starts.first == 0, "each group has a start")
        guard zip(starts, starts.dropFirst()).allSatisfy({ $0 < $1 }) else {
            throw RoutingError(.emptyRange, "each must be above 0, and above the one before it")
        }
        let owners: [Owner] = try owners(distinct: groups)
        var table = IntervalTable(reserving: groups.count)
        for (group, start) in zip(groups, starts) {
            try table.append(start: start, owner: UInt32(position(of: group, in: owners).index))
        }
        return try Router(owners: owners, version: .first, rule: .function(function), table: table)
    }

    /// The function by which the router places keys; nil if it has none.
    package var keyFunction: KeyFunction? {
        if case .function(let function) = rule { function } else { nil }
    }
}

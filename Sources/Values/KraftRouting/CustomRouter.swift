/// The user's own mapping from keys to groups, for `Router.custom`.
///
/// It must always give the same answer for a key, on every node: no clock, no random numbers, no
/// state that changes. To change the mapping, make a new router with the next version.
///
/// <!-- snippet: let first, second: GroupName -->
/// ```swift
/// struct ByLength: KeyRouting {
///     let short, long: GroupName
///     func group(forKey key: UnsafeRawBufferPointer) -> GroupName {
///         key.count < 20 ? short : long
///     }
/// }
/// let router = try Router.custom(ByLength(short: first, long: second))
/// ```
public protocol KeyRouting: Sendable {
    /// The group that owns `key`, which is valid only during the call. Called from any thread.
    func group(forKey key: UnsafeRawBufferPointer) -> GroupName
}

extension Router {
    /// A router that asks the user's own type.
    /// - Parameter groups: groups known beforehand, at most `RoutingLimits.groups`; may be empty.
    ///   The type may return others. Their epoch is the first, unless `settingEpochs` sets another.
    /// - Throws: `duplicate`, `outOfBounds`.
    public static func custom(
        _ routing: some KeyRouting, groups: [GroupName] = [], version: Epoch = .first
    ) throws(RoutingError) -> Router {
        try custom(groups: groups, version: version) { routing.group(forKey: $0) }
    }

    /// A router that asks the user's own function, which must follow the rules of `KeyRouting`.
    /// - Parameter groups: groups known beforehand, at most `RoutingLimits.groups`; may be empty.
    ///   The function may return others. Their epoch is the first, unless `settingEpochs` sets
    ///   another.
    /// - Throws: `duplicate`, `outOfBounds`.
    public static func custom(
        groups: [GroupName] = [], version: Epoch = .first,
        _ group: @escaping @Sendable (UnsafeRawBufferPointer) -> GroupName
    ) throws(RoutingError) -> Router {
        let owners = groups.isEmpty ? [] : try owners(distinct: groups)
        return try Router(
            owners: owners, version: version, rule: .custom(group), table: IntervalTable())
    }
}

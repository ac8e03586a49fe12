/// The router with which a keyspace begins: how its keys are divided among its first groups. It
/// must be the same on all nodes. Later splits, merges and moves take precedence over it.
///
/// The groups of a keyspace `shop` are called `shop.1`, `shop.2` and so on.
///
/// ```swift
/// let tenants = KeyspaceRouting.prefix(["acme/", "globex/"])
/// let ring = KeyspaceRouting.consistentHash(weights: [1, 1, 2])
/// ```
public struct KeyspaceRouting: Hashable, Sendable {
    /// What nodes tell clients.
    package enum Form: Hashable, Codable, BinaryCodable {
        case range(borders: [String])
        case hash(groups: Int)
        case ring(weights: [Int], virtualNodes: Int)
        case prefix(prefixes: [String])
        case hashedFunction(groups: Int)
        case orderedFunction(borders: [UInt64])
        /// A keyspace with a `KeyFunction` or a `PartitionKey` is told in this form. The part is empty, and its
        /// placement has the function's fingerprint or the declaration.
        indirect case fingerprinted(Form, part: [UInt8])
    }

    /// A `Form` with one more field, which a client that doesn't know it skips.
    private struct Told: Codable, BinaryCodable {
        private enum Field: CodingKey { case isOnePartition }

        let form: Form
        let isOnePartition: Bool

        init(onePartitionIn form: Form) { (self.form, isOnePartition) = (form, true) }

        init(from decoder: any Decoder) throws {
            form = try Form(from: decoder)
            isOnePartition = try decoder.container(keyedBy: Field.self).contains(.isOnePartition)
        }

        func encode(to encoder: any Encoder) throws {
            try form.encode(to: encoder)
            var fields: KeyedEncodingContainer<Field> = encoder.container(keyedBy: Field.self)
            try fields.encode(isOnePartition, forKey: .isOnePartition)
        }
    }

    private static let groupLimit: Int = 65_536
    /// Each point is a border that the directory stores, and that groups report.
    private static let pointLimit: Int = 16_384

    private let form: Form
    /// What the keyspace was created with. Descriptions and the directory record it.
    package var partitionKey: PartitionKey = .undeclared
    /// What the keyspace's machine declares, if the keyspace was created without. Only its groups record that.
    package private(set) var partitionKeyInPlace: PartitionKey = .undeclared

    /// This routing, for a keyspace that was created without its partition key.
    package var declaringInPlace: KeyspaceRouting {
        var routing: KeyspaceRouting = self
        (routing.partitionKey, routing.partitionKeyInPlace) = (.undeclared, partitionKey)
        return routing
    }

    private init(form: Form) { self.form = form }

    /// The routing that a `KeyDivision` describes.
    public init(_ division: KeyDivision) {
        switch division {
        case .range(let borders): form = .range(borders: borders)
        case .hash(let groups): form = .hash(groups: groups)
        }
    }

    /// Spreads keys evenly by the hashes of their partition keys. If the machine declares no
    /// `PartitionKey`, keys with the same `{tag}` are together.
    public static func hash(groups: Int) -> KeyspaceRouting {
        KeyspaceRouting(form: .hash(groups: groups))
    }

    /// Keeps keys in the order of their bytes. The first group gets the keys before the first
    /// border, the next group those from there on, and so on.
    public static func range(borders: [String]) -> KeyspaceRouting {
        KeyspaceRouting(form: .range(borders: borders))
    }

    /// Spreads keys over a ring of hashes, on which each group has `virtualNodes` points. Keys are
    /// together as with `hash(groups:)`. The ring has at most 16,384 points.
    public static func consistentHash(groups: Int, virtualNodes: Int = 150) -> KeyspaceRouting {
        // A count out of bounds is refused when the keyspace is opened.
        let count: Int = min(max(groups, 0), groupLimit + 1)
        return consistentHash(
            weights: Array(repeating: 1, count: count), virtualNodes: virtualNodes)
    }

    /// Like `consistentHash(groups:virtualNodes:)`, with one group for each weight. A group of
    /// weight 2 has twice the points, and so about twice the keys.
    public static func consistentHash(weights: [Int], virtualNodes: Int = 150) -> KeyspaceRouting {
        KeyspaceRouting(form: .ring(weights: weights, virtualNodes: virtualNodes))
    }

    /// Gives each prefix a group, from the second group on. A key belongs to the longest prefix
    /// that it begins with, and to the first group if there is none.
    ///
    /// `KraftCluster.isolate(prefix:in:timeout:)` gives a further prefix a group later.
    public static func prefix(_ prefixes: [String]) -> KeyspaceRouting {
        KeyspaceRouting(form: .prefix(prefixes: prefixes))
    }

    /// Spreads keys evenly by the machine's `KeyFunction.hashed(_:samples:_:)`. The machine must be
    /// `KeyPositioning`.
    public static func custom(groups: Int) -> KeyspaceRouting {
        KeyspaceRouting(form: .hashedFunction(groups: groups))
    }

    /// Orders keys by the machine's `KeyFunction.ordered(_:samples:_:)`. The first group gets the
    /// positions before the first border, and so on. The machine must be `KeyPositioning`.
    public static func custom(borders: [UInt64]) -> KeyspaceRouting {
        KeyspaceRouting(form: .orderedFunction(borders: borders))
    }

    // MARK: The first router

    /// The first groups of the keyspace with this name, and their keys.
    ///
    /// - Parameter function: The key function of the keyspace's schema, if it has one.
    package func router(of keyspace: String, function: KeyFunction? = nil) throws(KraftError)
        -> Router
    {
        guard (1...KeyspaceRouting.groupLimit).contains(groupCount) else {
            throw KraftError(
                .badRequest, "a keyspace begins with 1 to \(KeyspaceRouting.groupLimit) groups")
        }
        var groups: [GroupName] = []
        for number in 1...groupCount {
            groups.append(try GroupName(checking: "\(keyspace).\(number)"))
        }
        if let fault = fault(with: function) { throw KraftError(.badRequest, fault) }
        let first: Router
        do throws(RoutingError) { first = try router(groups, function) } catch {
            let subject: String =
                switch form {
                case .ring: "ring"
                case .prefix: "prefixes"
                default: "borders"
                }
            throw KraftError(.badRequest, "the keyspace's \(subject): \(error.message)")
        }
        guard partitionKey.isDeclared else { return first }
        if let reason = first.parts.lazy.compactMap({ partitionKey.rejection(to: $0.part) }).first {
            throw KraftError(
                .badRequest,
                reason + ". A keyspace that exists with this border can declare wholeKeyspace")
        }
        return first
    }

    private var groupCount: Int {
        switch form {
        case .range(let borders), .prefix(let borders): borders.count + 1
        case .orderedFunction(let borders): borders.count + 1
        case .hash(let groups), .hashedFunction(let groups): groups
        case .ring(let weights, _): weights.count
        case .fingerprinted: 0
        }
    }

    private func fault(with function: KeyFunction?) -> String? {
        if let fault = partitionKey.fault { return fault }
        if partitionKey.isDeclared, let function {
            return
                "the partition key \(partitionKey) and the key function \(function.name) both say "
                + "which keys belong together: keep one of them"
        }
        let limit: Int = KeyspaceRouting.pointLimit
        switch form {
        case .ring(let weights, let virtualNodes):
            let points: Double = weights.reduce(0) { $0 + Double($1) } * Double(virtualNodes)
            guard points > Double(limit) else { return nil }
            return "the keyspace's ring: the weights times the virtual nodes exceed \(limit) points"
        case .hashedFunction, .orderedFunction:
            guard let function else {
                return "a custom router needs a key function: make the type KeyPositioning"
            }
            let isOrdered: Bool = function.placement.isOrderedFunction
            if case .orderedFunction = form, isOrdered { return nil }
            if case .hashedFunction = form, !isOrdered { return nil }
            return "the key function \(function.name) is "
                + (isOrdered ? "ordered: use custom(borders:)" : "hashed: use custom(groups:)")
        case .range, .hash, .prefix, .fingerprinted: return nil
        }
    }

    private func router(_ groups: [GroupName], _ function: KeyFunction?) throws(RoutingError)
        -> Router
    {
        switch (form, function) {
        case (.hash, _): return try .hash(groups: groups, hashing: KeyHashing(partitionKey))
        case (.range(let borders), _):
            return try .range(
                groups.enumerated().map { index, group in
                    let end: String? = index < borders.count ? borders[index] : nil
                    return KeyRange(index == 0 ? "" : borders[index - 1], to: end, group: group)
                })
        case (.ring(let weights, let virtualNodes), _):
            return try .consistentHash(
                groups: zip(groups, weights).map { RingGroup($0, weight: $1) },
                virtualNodes: virtualNodes, hashing: KeyHashing(partitionKey))
        case (.prefix(let prefixes), _):
            let rules: [PrefixRule] = zip(prefixes, groups[1...]).map { PrefixRule($0, group: $1) }
            return try .prefix(rules, default: groups[0])
        case (.hashedFunction, let function?):
            let width: UInt64 = .max / UInt64(groups.count)
            let starts: [UInt64] = groups.indices.map { UInt64($0) * width }
            return try .custom(function, groups: groups, starts: starts)
        case (.orderedFunction(let borders), let function?):
            return try .custom(function, groups: groups, starts: [0] + borders)
        case (.hashedFunction, nil), (.orderedFunction, nil), (.fingerprinted, _):
            preconditionFailure("the routing was checked")
        }
    }

    // MARK: For clients

    /// What a node tells a client about a keyspace that began with this routing and `first`.
    package func encodedForClient(first: Router) -> [UInt8] {
        if partitionKeyInPlace.isWholeKeyspace {
            return ByteWriter.bytes(of: Told(onePartitionIn: fullForm(first: first))) ?? []
        }
        var routing: KeyspaceRouting = self
        // The client would hash by it. Only `wholeKey` is declared in place on hashes, and a client needn't know that.
        if partitionKeyInPlace.isDeclared, first.placement == .key {
            routing.partitionKey = partitionKeyInPlace
        }
        return routing.encoded(first: first)
    }

    /// The bytes of a keyspace that began with this routing and `first`.
    package func encoded(first: Router) -> [UInt8] {
        ByteWriter.bytes(of: fullForm(first: first)) ?? []
    }

    private func fullForm(first: Router) -> Form {
        let declared: KeyPart.Placement? =
            partitionKey.isDeclared ? .init(slots: 1, hashing: KeyHashing(partitionKey)) : nil
        guard let placement = declared ?? first.keyFunction?.placement,
            let part = ByteWriter.bytes(of: KeyPart(noneOf: placement))
        else { return form }
        return .fingerprinted(form, part: part)
    }

    /// Reads what a node has told. Nil if a later version has written it.
    ///
    /// - Throws: `conflict` if the keyspace has a key function, and `function` isn't that one.
    package init?(encoded bytes: [UInt8], of keyspace: String, function: KeyFunction?)
        throws(KraftError)
    {
        guard let told = ByteReader.value(Told.self, of: bytes, as: .reply) else { return nil }
        let inPlace: PartitionKey = told.isOnePartition ? .wholeKeyspace : .undeclared
        guard case .fingerprinted(let form, let part) = told.form else {
            self.init(form: told.form)
            partitionKeyInPlace = inPlace
            return
        }
        guard let placement = ByteReader.value(KeyPart.self, of: part, as: .reply)?.placement else {
            return nil
        }
        guard placement.partitionKey != nil || placement == function?.placement else {
            throw KeyspaceTable.otherFunction(keyspace, nil)
        }
        self.init(form: form)
        (partitionKey, partitionKeyInPlace) = (placement.partitionKey ?? .undeclared, inPlace)
    }
}

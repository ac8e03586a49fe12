import KraftKeyValue
import KraftMultiRaft
import KraftRouting

let shards = ["users.0", "users.1", "users.2"].map { GroupName($0)! }

func key(_ name: String) -> KeyValueStore.Key { KeyValueStore.Key(name)! }

private struct ByLength: KeyRouting {
    func group(forKey key: UnsafeRawBufferPointer) -> GroupName { shards[key.count % 3] }
}

private func routers() throws -> [Router] {
    let ring = try Router.consistentHash(groups: [.init(shards[0]), .init(shards[1], weight: 2)])
    let ranges = [KeyRange("", to: "k5", group: shards[0]), .init("k5", to: nil, group: shards[1])]
    return [
        try .hash(groups: shards), try .hash(groups: shards, slots: 1_000), ring,
        try ring.adding(RingGroup(shards[2])).removing(shards[0]), try .range(ranges),
        try .prefix([PrefixRule("k1", group: shards[1])], default: shards[2]),
        try .custom(ByLength(), groups: shards), try .custom { _ in shards[0] },
    ]
}

/// Encodes a value, and checks that it is read back.
private func encoding<Value: BinaryCodable & Equatable>(_ value: Value) throws -> String {
    var writer = ByteWriter()
    value.encode(into: &writer)
    try writer.bytes.withUnsafeBytes { bytes in
        var reader = ByteReader(bytes)
        try expect(try Value(from: &reader), is: value)
        try expect(reader.remaining, is: 0)
    }
    return "\(writer.bytes)"
}

/// What programs store or rely on to find their data: encodings, hashes and routes.
func lastingValues() throws -> [String] {
    let commands: [KeyValueStore.Command] = [
        .put(key("a"), value: [1, 2]), .put(key("a"), value: [], ifVersion: LogIndex(9)),
        .delete(key("b")), .delete(key("b"), ifVersion: .zero), .append(key("c"), value: [3]),
        .increment(key("d")), .increment(key("d"), by: -7),
    ]
    let replies: [KeyValueStore.Reply] = [
        .written(version: LogIndex(4)), .deleted(existed: true), .deleted(existed: false),
        .appended(version: LogIndex(5), length: 6), .incremented(version: LogIndex(7), value: -8),
        .conflict(.version(actual: LogIndex(9))), .conflict(.notANumber), .conflict(.overflow),
        .tooLarge,
    ]
    var writer = ByteWriter(capacity: 32)
    writer.write(UInt8(1))
    writer.write(Int16(-2))
    writer.write(UInt32(3))
    writer.write(raw: [4, 5])
    writer.writeBlob([6, 7])
    writer.writeString("acht")
    var snapshot = EncodedSnapshot("state")
    var piece = ByteWriter()
    try expect(snapshot.writePiece(into: &piece))

    var lines = try commands.map(encoding) + replies.map(encoding)
    lines += try [encoding(Int64.min), encoding(UInt64(258)), encoding("größe")]
    lines += try [encoding([1, 2, 3] as [UInt8]), "\(writer.bytes)", "\(piece.bytes)"]
    lines.append(writer.bytes.withUnsafeBytes { "\(keyHash($0)) \(keyHash($0, seed: 5))" })
    var keys = (0..<200).map { "k\($0)" + String(repeating: "-", count: $0 % 23) }
    keys += (0..<50).map { "user/{\($0)}/name" }
    for router in try routers() {
        let places = keys.map { String(router.route($0).group.string.suffix(1)) }
        lines.append("\(router.kind.rawValue) \(router.version.rawValue) \(places.joined())")
    }
    return lines
}

func useValues() throws {
    _ = try lastingValues()
    try expect(GroupName("no spaces") == nil && KeyValueStore.Key("") == nil)

    let router = try Router.hash(groups: shards)
    let route: Route = router.route(Array("k".utf8))
    let next = try router.settingEpochs([.init(group: route.group, epoch: route.epoch.next)])
    try expect(next.route("k"), is: Route(group: route.group, epoch: Epoch.first.next))
    try expect(router.owners.map(\.group), is: shards)
    try expect(router.shares.count, is: 3)
    do {
        _ = try Router.range([KeyRange("a", to: nil, group: shards[0])])
        try expect(false)
    } catch let error as RoutingError {
        try expect(error.code, is: .gap)
    }

    var store = KeyValueStore(tableSeed: 1)
    let put = KeyValueStore.Command.put(key("a"), value: [0x37])
    try expect(store.apply(put, at: LogIndex(3)), is: .written(version: LogIndex(3)))
    try expect(
        store.apply(.increment(put.key), at: LogIndex(4)),
        is: .incremented(version: LogIndex(4), value: 8))
    try expect(store.answer(.get(key("a"))), is: .value([0x38], version: LogIndex(4)))
    try expect(store.answer(.size), is: .size(keyCount: 1, contentSizeBytes: 2))
    var wrapped = Wrapper(inner: store)
    try expect(wrapped.apply(.delete(key("a")), at: LogIndex(5)), is: .deleted(existed: true))
    try expect(wrapped.answer(.get(key("a"))), is: .missing)
}

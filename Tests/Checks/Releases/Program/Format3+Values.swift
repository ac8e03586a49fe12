import Kraft
import KraftKeyValue

extension Format3 {
    static let shards = ["users.0", "users.1", "users.2"].map { GroupName($0)! }

    static func key(_ name: String) -> KeyValueStore.Key { KeyValueStore.Key(name)! }

    private struct ByLength: KeyRouting {
        func group(forKey key: UnsafeRawBufferPointer) -> GroupName { shards[key.count % 3] }
    }

    private enum Shape: Codable, BinaryCodable, Equatable {
        case dot
        case line([Int], name: String?, width: Double)
    }

    private static func routers(_ hashing: KeyHashing) throws -> [Router] {
        let ring = try Router.consistentHash(
            groups: [.init(shards[0]), .init(shards[1], weight: 2)], hashing: hashing)
        let ranges = [
            KeyRange("", to: "k5", group: shards[0]), .init("k5", to: nil, group: shards[1]),
        ]
        return [
            try .hash(groups: shards, hashing: hashing),
            try .hash(groups: shards, slots: 1_000, hashing: hashing), ring,
            try ring.adding(RingGroup(shards[2])).removing(shards[0]), try .range(ranges),
            try .prefix([PrefixRule("k1", group: shards[1])], default: shards[2]),
            try .custom(ByLength(), groups: shards), try .custom { _ in shards[0] },
        ]
    }

    /// Encodes a value, and checks that it is read back.
    private static func encoding<Value: BinaryCodable & Equatable>(_ value: Value) throws -> String
    {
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
    static func lastingValues(isFormat2: Bool) throws -> [String] {
        var commands: [KeyValueStore.Command] = [
            .put(key("a"), value: [1, 2]), .put(key("a"), value: [], ifVersion: LogIndex(9)),
            .delete(key("b")), .delete(key("b"), ifVersion: .zero), .append(key("c"), value: [3]),
            .increment(key("d")), .increment(key("d"), by: -7),
        ]
        var replies: [KeyValueStore.Reply] = [
            .written(version: LogIndex(4)), .deleted(existed: true), .deleted(existed: false),
            .appended(version: LogIndex(5), length: 6),
            .incremented(version: LogIndex(7), value: -8),
            .conflict(.version(actual: LogIndex(9))), .conflict(.notANumber), .conflict(.overflow),
            .tooLarge,
        ]
        if !isFormat2 {
            commands += [
                .put(key("e"), value: [4], expiry: .after(milliseconds: 5)),
                .expire(
                    key("e"), .at(GroupTime(milliseconds: 6)), condition: .ifLater, ifVersion: .zero
                ),
            ]
            replies += [.expirySet(true), .expirySet(false), .locked]
        }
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
        if !isFormat2 {
            lines += try [
                encoding(-3), encoding(Int8(4)), encoding(true), encoding(0.1), encoding(Float(2)),
            ]
            lines += try [
                encoding([5, nil]), encoding(["b": 1, "a": 2]), encoding(Set(["y", "x"])),
            ]
            lines += try [
                encoding(Shape.dot), encoding(Shape.line([-1, 300], name: "l", width: 0.5)),
            ]
            var hash = StableHash()
            hash.combine("text")
            hash.combine(7)
            lines.append("\(hash.value)")
        }
        var keys = (0..<200).map { "k\($0)" + String(repeating: "-", count: $0 % 23) }
        keys += (0..<50).map { "user/{\($0)}/name" }
        for router in try routers(isFormat2 ? .wholeKeys : .tags) {
            let places = keys.map { String(router.route($0).group.string.suffix(1)) }
            lines.append("\(router.kind.rawValue) \(router.version.rawValue) \(places.joined())")
        }
        return lines
    }
}

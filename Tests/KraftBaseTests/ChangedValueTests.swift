import Testing

@testable import KraftBase

/// Two versions of a program meet: what each reads of the other's values.
@Suite struct ChangedValueTests {
    private enum Old: Codable, BinaryCodable, Hashable {
        case set(name: String)
        case clear
    }
    private enum New: Codable, BinaryCodable, Hashable {
        case set(name: String, percent: Int?)
        case clear(olderThan: Int?)
        case archive
    }
    private struct OldFlag: Codable, BinaryCodable, Hashable { var isOn: Bool }
    private struct NewFlag: Codable, BinaryCodable, Hashable {
        var isOn: Bool
        var owner: String?
        var limits: [Int]?
    }

    @Test func aNewVersionReadsWhatAnOldOneWrote() throws {
        #expect(try decoded(encoded(Old.set(name: "a"))) == New.set(name: "a", percent: nil))
        #expect(try decoded(encoded(Old.clear)) == New.clear(olderThan: nil))
        #expect(try decoded(encoded(OldFlag(isOn: true))) == NewFlag(isOn: true))
    }

    @Test func anOldVersionReadsWhatANewOneWritesWithoutItsNewFields() throws {
        #expect(try decoded(encoded(New.set(name: "a", percent: nil))) == Old.set(name: "a"))
        #expect(try decoded(encoded(New.clear(olderThan: nil))) == Old.clear)
        #expect(try decoded(encoded(NewFlag(isOn: true))) == OldFlag(isOn: true))
    }

    /// A replica that ignored a part of a command would differ from the others from then on.
    @Test(arguments: [ByteReader.Content.command, .snapshot])
    func whatIsNewInCommandsAndSnapshotsIsRefused(_ content: ByteReader.Content) {
        func refuses<Value: BinaryCodable>(_: Value.Type, _ new: some BinaryCodable) -> Bool {
            (try? decoded(Value.self, encoded(new), as: content)) == nil
        }
        #expect(refuses(Old.self, New.set(name: "a", percent: 5)))
        #expect(refuses(Old.self, New.clear(olderThan: 5)))
        #expect(refuses(Old.self, New.archive))
        #expect(refuses(OldFlag.self, NewFlag(isOn: true, owner: "me")))
        #expect(refuses(OldFlag.self, NewFlag(isOn: true, limits: [])))
        #expect(refuses(Holder<OldFlag>.self, Holder(value: NewFlag(isOn: true, owner: "me"))))
    }

    /// Nothing that is replicated depends on a reply.
    @Test func newFieldsOfRepliesAreIgnored() throws {
        let new = Holder(value: NewFlag(isOn: true, owner: "me", limits: [1, 2]))
        #expect(
            try decoded(encoded(new), as: .reply) == Holder(value: OldFlag(isOn: true)))
        #expect(throws: ByteReader.Malformed.self) {
            try decoded(Old.self, encoded(New.archive), as: .reply)
        }
    }

    @Test func aNumberMayGetAWiderType() throws {
        #expect(try decoded(encoded(Holder<Int8>(value: -3))) == Holder<Int64>(value: -3))
        #expect(try decoded(encoded(Holder<UInt8>(value: 3))) == Holder<Int128>(value: 3))
        #expect(throws: ByteReader.Malformed.self) {
            try decoded(Holder<UInt8>.self, encoded(Holder<Int>(value: 256)))
        }
        #expect(throws: ByteReader.Malformed.self) {
            try decoded(Holder<UInt8>.self, encoded(Holder<Int>(value: -1)))
        }
    }

    @Test func onlyAFieldThatTheTypeWritesItselfIsSkipped() throws {
        struct Constant: Codable, BinaryCodable {
            enum CodingKeys: CodingKey { case isOn, owner }
            var isOn: Bool
            let owner = "me"
        }
        let other = encoded(NewFlag(isOn: true, owner: "you"))
        #expect(try decoded(Constant.self, other, as: .snapshot).isOn)
        #expect(
            reason(Constant.self, other, as: .command).contains(
                "'owner' differs from the type's constant"))
        let longer = encoded(NewFlag(isOn: true, owner: "me", limits: []))
        #expect(reason(Constant.self, longer).contains("'limits' is unknown"))
    }

    @Test func aRefusalNamesTheTypeTheFieldAndTheRemedy() {
        func words<Read: Codable & Hashable & Sendable>(
            _ stored: some Codable & Hashable & Sendable, as _: Read.Type
        ) -> String {
            reason(Holder<Read>.self, encoded(Holder(value: stored)))
        }
        #expect(
            words(Holder(value: 1), as: OldFlag.self) == """
                Holder<OldFlag> can't be read: the field 'value.isOn' is missing. Make it optional, \
                or run the program that wrote it
                """)
        let flags = ["a": [NewFlag(isOn: true), NewFlag(isOn: true, owner: "me")]]
        #expect(
            words(flags, as: [String: [OldFlag]].self).contains("'value.a[1].owner' is unknown"))
        #expect(
            words(800, as: Double.self).contains("'value' holds an integer, and is read as Double"))
        #expect(words(8.0, as: Int.self).contains("'value' holds a Double, and is read as Int"))
        #expect(words(["isOn": true], as: OldFlag.self).contains("'value' holds a collection"))
        #expect(words(800, as: Int8.self).contains("'value' is out of the range of Int8"))
        #expect(words(New.archive, as: Old.self).contains("'value' has the unknown case 'archive'"))
        #expect(words("blue", as: Everything.Colour.self).contains("blue"))
    }

    private func reason(
        _ type: (some BinaryCodable).Type, _ bytes: [UInt8],
        as content: ByteReader.Content = .snapshot
    ) -> String {
        #expect(throws: ByteReader.Malformed()) { try decoded(type, bytes, as: content) }?
            .description ?? ""
    }

    private struct Holder<Value: Codable & Hashable & Sendable>: Codable, BinaryCodable, Hashable {
        var value: Value
    }
}

import KraftRouting
import Testing

@Suite struct PartitionKeyTests {
    private static let tenants = PartitionKey.components(1, separator: "/")

    @Test(
        arguments: [
            (tenants, "acme/issue/7", "acme/"), (tenants, "acme/", "acme/"), (tenants, "/a", "/"),
            (tenants, "acme", nil), (tenants, "", nil), (.wholeKey, "acme/7", nil),
            (.wholeKeyspace, "acme/7", ""), (.wholeKeyspace, "", ""),
            (.components(2, separator: ":"), "user:42:orders", "user:42:"),
            (.components(2, separator: ":"), "user:42", nil),
            (.components(2, separator: "::"), "a:::b:c::d", "a:::b:c::"),
            (.components(1, separator: "🙂"), "a🙃b🙂c", "a🙃b🙂"),
            (.components(1, separator: "\0"), "a\0b", "a\0"),
        ] as [(PartitionKey, String, String?)])
    func `a partition key ends with its last separator`(
        declared: PartitionKey, key: String, prefix: String?
    ) {
        let partition = declared.partition(of: Array(key.utf8))
        #expect(partition.key == Array((prefix ?? key).utf8))
        #expect(partition.isPrefix == (prefix != nil))
        #expect(PartitionKey(code: declared.code) == declared && declared.fault == nil)
    }

    @Test func `an impossible declaration has a fault and no code`() {
        for (count, separator) in [(0, "/"), (256, "/"), (1, ""), (1, "12345")] {
            let declared = PartitionKey.components(count, separator: separator)
            #expect(declared.fault != nil && PartitionKey(code: declared.code) == nil)
        }
        for code in [0, 1, 0x2F01, 0x1_2F00, 1 << 41, .max] as [UInt64] {
            #expect(PartitionKey(code: code) == nil)
        }
        #expect(Self.tenants.code == 0x1_2F01 && PartitionKey.wholeKey.code == 0x100)
        #expect(
            PartitionKey.wholeKeyspace.code == 0x102
                && "\(PartitionKey.wholeKeyspace)" == "wholeKeyspace")
        #expect("\(Self.tenants)" == #"components(1, separator: "/")"#)
    }

    @Test func `a border inside a partition is named`() throws {
        func rejection(_ border: String) throws -> String? {
            Self.tenants.rejection(to: try #require(KeyPart(.key, from: Array(border.utf8))))
        }
        for border in ["", "acme", "acme/", "acme0"] { #expect(try rejection(border) == nil) }
        #expect(try rejection("acme/m")?.contains(#"inside the partition "acme/""#) == true)
    }

    @Test func `a move may join a divided partition, but divides no whole one`() throws {
        func keys(from border: String) throws -> KeyPart {
            try #require(KeyPart(.key, from: Array(border.utf8)))
        }
        let (all, upper) = (try keys(from: ""), try keys(from: "acme/m"))
        #expect(Self.tenants.isDivided(by: upper) && !Self.tenants.isDivided(by: all))
        #expect(try !Self.tenants.isDivided(by: keys(from: "acme/")))
        #expect(try Self.tenants.rejection(toTaking: keys(from: "acme/x"), from: upper) == nil)
        #expect(try Self.tenants.rejection(toTaking: keys(from: "b/x"), from: upper) != nil)

        let whole = PartitionKey.wholeKeyspace
        #expect(whole.isDivided(by: upper) && !whole.isDivided(by: KeyPart(allOf: .hash)))
        #expect(whole.rejection(toTaking: upper, from: all) != nil)
        #expect(try whole.rejection(toTaking: keys(from: "b"), from: upper) == nil)
        #expect(whole.borders(near: [[98]], in: all).isEmpty)
    }

    @Test(arguments: [tenants, .components(255, separator: "🙂"), .wholeKey])
    func `hash routers and their parts hash the partition key, and no tag`(declared: PartitionKey)
        throws
    {
        let groups = try (1...8).map { try #require(GroupName("g\($0)")) }
        let hashing = KeyHashing(declared)
        for router in [
            try Router.hash(groups: groups, hashing: hashing),
            try .consistentHash(groups: groups.map { RingGroup($0) }, hashing: hashing),
        ] {
            #expect(router.placement?.partitionKey == declared)
            let keys = (0..<50).map { "acme/{tag}/\($0)" }
            #expect(
                (Set(keys.map { router.route($0).group }).count == 1) == (declared == Self.tenants))
            for key in keys + (0..<50).map({ "\($0)/{tag}" }) {
                #expect(router.part(of: router.route(key).group)?.contains(Array(key.utf8)) == true)
            }
        }
    }
}

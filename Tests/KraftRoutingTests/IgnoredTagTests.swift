import KraftRouting
import Testing

struct IgnoredTagTests {
    private let tagged = (0..<200).map { Array("user/{17}/\($0)".utf8) }

    @Test func `without tags a hash router takes the whole key's hash modulo its groups`() throws {
        let groups = names(7)
        let router = try Router.hash(groups: groups).ignoringTags()
        for key in tagged {
            let hash = key.withUnsafeBytes { keyHash($0) }
            #expect(router.route(key).group == groups[Int(hash % 7)])
        }
    }

    @Test func `without tags a ring spreads tagged keys, and keeps other routes and epochs`() throws
    {
        let ring = try Router.consistentHash(groups: names(4).map { RingGroup($0) })
            .settingEpochs([.init(group: name("group-2"), epoch: Epoch(5))])
        let router = try ring.ignoringTags()
        #expect(Set(tagged.map { ring.route($0).group }).count == 1)
        #expect(Set(tagged.map { router.route($0).group }).count == 4)
        #expect(numberedKeys(1_000).allSatisfy { router.route($0) == ring.route($0) })
        #expect(router.version == ring.version)
    }
}

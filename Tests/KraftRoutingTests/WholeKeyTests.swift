import KraftRouting
import Testing

struct WholeKeyTests {
    private let tagged = (0..<200).map { Array("user/{17}/\($0)".utf8) }

    @Test func `without tags a hash router takes the whole key's hash modulo its groups`() throws {
        let groups = names(7)
        let router = try Router.hash(groups: groups, hashing: .wholeKeys)
        for key in tagged {
            let hash = key.withUnsafeBytes { keyHash($0) }
            #expect(router.route(key).group == groups[Int(hash % 7)])
        }
    }

    @Test func `without tags a ring spreads tagged keys, and keeps other routes`() throws {
        let groups = names(4).map { RingGroup($0) }
        let ring = try Router.consistentHash(groups: groups)
        let router = try Router.consistentHash(groups: groups, hashing: .wholeKeys)
        #expect(Set(tagged.map { ring.route($0).group }).count == 1)
        #expect(Set(tagged.map { router.route($0).group }).count == 4)
        #expect(numberedKeys(1_000).allSatisfy { router.route($0) == ring.route($0) })
    }

    @Test func `parts and later versions of such a router hash whole keys, too`() throws {
        let ring = names(4).map { RingGroup($0) }
        for first in [
            try Router.hash(groups: names(4), hashing: .wholeKeys),
            try Router.consistentHash(groups: ring, hashing: .wholeKeys),
        ] {
            let (parent, owned) = first.parts[0]
            let claims = [
                Claim(group: parent, epoch: Epoch(2), part: KeyPart(noneOf: owned.placement)),
                Claim(group: name("child"), epoch: Epoch(2), part: owned),
            ]
            let next = try #require(try first.learning(claims))
            for key in tagged {
                let group = first.route(key).group
                #expect(owned.contains(key) == (group == parent))
                #expect(next.route(key).group == (group == parent ? name("child") : group))
            }
        }
    }
}

import Kraft
import Testing

// As another framework might call its own.
private struct Group {}
private struct Router {}

@Test func `types of Kraft can be written beside others with the same names`() throws {
    let group: Kraft.Group<Tally>? = nil
    let name = try #require(GroupName("visits"))
    let router = try Kraft.Router.hash(groups: [name])
    #expect(group?.name == nil && router.route("key").group == name)
    _ = (Group(), Router())
}

@Test func `the hash routers of Kraft place keys by their tags`() throws {
    let groups: [GroupName] = try ["a", "b"].map { try #require(GroupName($0)) }
    #expect(try Kraft.Router.hash(groups: groups).hashing == .tags)
    #expect(try Kraft.Router.consistentHash(groups: groups.map { RingGroup($0) }).hashing == .tags)
}

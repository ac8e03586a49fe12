import Testing

@testable import KraftKeyspaces

@Suite struct CursorTableTests {
    @Test func `keys that have arrived wait for the keys that the group had before`() throws {
        let all = KeyPart(allOf: .key)
        let upper = try #require(KeyPart(.key, from: [5]))
        let lower = all.subtracting(upper)
        let parent = ChangeSource(try #require(GroupName("parent")), GroupID(1))
        let child = ChangeSource(try #require(GroupName("child")), GroupID(2))
        var cursor = CursorTable([
            CursorPiece(part: lower, location: .inTransit, version: 20),
            CursorPiece(part: upper, location: .group(parent), version: 7),
        ])
        let arrival = KeyMoveRecord(at: 30, lower, .arrived(from: 20))
        let before = cursor
        let early = cursor.follow(arrival, into: child, owned: all)
        #expect(!early && cursor == before)
        _ = cursor.pass(KeyMoveRecord(at: 10, upper, .split(child)), of: parent)
        let late = cursor.follow(arrival, into: child, owned: all)
        #expect(late && cursor.pieces(of: child).map(\.version).sorted() == [10, 30])
    }
}

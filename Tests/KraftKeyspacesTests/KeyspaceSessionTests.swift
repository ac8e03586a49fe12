import Testing

@testable import KraftKeyspaces

@Suite("What a client knows about its session, and about the groups of its transactions")
struct KeyspaceSessionTests {
    private let start = ContinuousClock.now

    @Test("a session that was just used is good for 30 seconds, whenever it was renewed")
    func age() {
        var history = SessionHistory(start)
        #expect(history.need(at: start + .seconds(14)) == .nothing)
        #expect(history.need(at: start + .seconds(16)) == .renewal)
        #expect(history.need(at: start + .seconds(44)) == .renewal)
        #expect(history.need(at: start + .seconds(45)) == .otherSession)
        history.wasOpened(at: start + .seconds(44))
        #expect(history.need(at: start + .seconds(50)) == .nothing)
    }

    @Test("each number is new once, as long as the groups can remember it")
    func numbers() {
        var history = SessionHistory(start)
        let wasUsed = [1, 3, 2, 3, 257, 1, 2, 513, 257].map { history.use($0) }
        #expect(wasUsed == [false, false, false, true, false, true, true, false, true])
    }

    @Test("in a brief session, a number keeps the birth with which it was first used")
    func births() {
        var history = SessionHistory(start)
        history.wasBorn(GroupTime(milliseconds: 5), at: start)
        _ = history.use(1)
        let later = start + .seconds(100)
        #expect(
            history.needsStartTime(at: later) && !history.needsStartTime(at: start + .seconds(9)))
        history.wasBorn(GroupTime(milliseconds: 6), at: later)
        func startTime(_ number: UInt64) -> UInt64? {
            _ = history.use(number)
            return history.tag(of: number, in: SessionID(7))?.brief?.startTime.milliseconds
        }
        #expect([1, 2, 257, 1].map(startTime) == [5, 6, 6, nil])
    }

    @Test func `a write that waits for a lock doesn't fill the log`() {
        var (pause, rest, tries) = (Backoff(), Duration.seconds(5), 0)
        while let next = pause.next(within: rest) { (rest, tries) = (rest - next, tries + 1) }
        #expect(tries < 60 && rest <= .milliseconds(100))
    }

    @Test("a group's clock says nothing about that of another one")
    func clocks() throws {
        let lane = Lane(try KeyspaceTable("sums", .range(borders: ["m"])))
        let (ahead, other) = (lane.owner(of: [1]).contact, lane.owner(of: [255]).contact)
        let time = GroupTime(milliseconds: 1_000_000)
        ahead.learn(time, at: .zero)
        ahead.learn(.zero, at: .zero)
        #expect(lane.contact(ahead.name).time(at: .zero + .seconds(1)) == time + .seconds(1))
        #expect(other.time(at: .zero) == .zero)
    }

    @Test("a group gets only commands of transactions on its own keys")
    func keys() throws {
        let table = try KeyspaceTable("sums", .range(borders: ["m"]))
        let (first, second) = (
            try #require(GroupName("sums.1")), try #require(GroupName("sums.2"))
        )
        let (own, foreign) = (try #require(KeyBytes("a")), try #require(KeyBytes("x")))
        func codes(_ primary: KeyBytes, _ locked: KeyBytes) -> [KraftError.Code?] {
            let head = TransactionHead(
                id: TransactionID(process: 1, number: 1), primary: primary, deadline: .zero)
            var share = Transaction()
            share.add([], on: locked)
            let commands: [TransactionCommand] = [
                .prepare(head, share), .refuse(head), .finish(head.id, isCommitted: true, [locked]),
            ]
            return commands.map {
                table.rejection(to: $0, for: Route(group: first, epoch: .first))?.code
            }
        }
        #expect(codes(own, own) == [nil, nil, nil])
        #expect(codes(foreign, own) == [nil, .unavailable, nil])
        #expect(codes(own, foreign) == [.unavailable, nil, nil])

        // This node may lag behind. Earlier epochs are refused by the group itself.
        let later = Claim(group: second, epoch: Epoch(2), part: KeyPart(noneOf: .key))
        try table.learn([later])
        let command = TransactionCommand.settle([], isOver: true)
        func code(_ epoch: UInt64) -> KraftError.Code? {
            table.rejection(to: command, for: Route(group: second, epoch: Epoch(epoch)))?.code
        }
        #expect([1, 2, 3].map(code) == [nil, nil, .notFound])
    }
}

import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Runs that a follower forwards")
struct ForwardedRunTests {
    private let net: TestNet
    private var follower: TestNode { net.nodes[1] }

    /// The first node leads.
    init() throws {
        net = try TestNet(3)
        try #require(net.lead(0) && net.write(1, on: 1))
    }

    /// Proposes on the follower. Each number is a command's id and its sequence. Returns their tokens.
    private func propose(_ ids: [UInt64], padding: Int = 0, isPlain: Bool = false) throws
        -> [RequestToken]
    {
        let commands = ids.map { id in
            var writer = ByteWriter()
            AuditLog.Command(id: id, padding: padding).encode(into: &writer)
            let bytes = UnsafeMutableRawBufferPointer.allocate(
                byteCount: writer.count, alignment: 1)
            bytes.copyBytes(from: writer.bytes)
            let tag = SessionTag(brief: SessionID(2), born: GroupTime(milliseconds: 1), number: id)
            return (tag: isPlain ? nil : tag, bytes: UnsafeRawBufferPointer(bytes))
        }
        defer { for command in commands { command.bytes.deallocate() } }
        let token = net.token()
        try net.turn(1) { node in
            commands.withUnsafeBufferPointer {
                node.engine.propose(
                    node.slots[0], run: $0, route: Epoch(0), token: token,
                    deadline: net.now + .seconds(1), now: net.now)
            }
            try node.endTurn()
        }
        return ids.indices.map { token + UInt64($0) << Engine.runTokenShift }
    }

    private func outcomes(of tokens: [RequestToken]) throws -> [Completion.Outcome] {
        try #require(
            net.run(atMost: .seconds(3)) { tokens.allSatisfy { follower.outcomes[$0] != nil } })
        var cache = InvariantCache()
        for node in net.nodes {
            #expect(node.engine.brokenInvariant(changed: .all, cache: &cache) == nil)
            #expect(node.engine.requests.waiting == 0)
            cache = InvariantCache()
        }
        return tokens.compactMap { follower.outcomes[$0] }
    }

    /// Nil for a command that hasn't succeeded.
    private func indexes(of tokens: [RequestToken]) throws -> [LogIndex?] {
        try outcomes(of: tokens).map { if case .done(let index, _, _) = $0 { index } else { nil } }
    }

    /// Notes the messages that forward and answer proposals, as the number of commands in each.
    private final class Traffic {
        var forwarded: [Int] = []
        var answered: [Int] = []

        init(on net: TestNet) {
            net.tamper = { [self, unowned net] _, _, bytes in
                _ = WireSamples.resealed(bytes, net.binding) { _, body in
                    body.withUnsafeBytes(note)
                }
            }
        }

        private func note(_ body: UnsafeRawBufferPointer) {
            var reader = ByteReader(body)
            while let message = try? WireMessage.read(from: &reader) {
                switch message {
                case .run(let run): forwarded.append(run.commands.count)
                case .proposal: forwarded.append(1)
                case .runOutcome(let outcome): answered.append(outcome.replies.count)
                case .outcome: answered.append(1)
                default: break
                }
            }
        }
    }

    @Test(arguments: [false, true])
    func `each run is one message to the leader, and one back`(isPlain: Bool) throws {
        let traffic = Traffic(on: net)
        let tokens =
            try propose(Array(10..<74), isPlain: isPlain)
            + propose(Array(74..<77), isPlain: isPlain)
        let indexes = try indexes(of: tokens)
        let first = try #require(indexes[0])
        #expect(indexes == (0..<67).map { first + $0 })
        #expect(traffic.forwarded == [64, 3] && traffic.answered == [64, 3])
        #expect(net.nodes[0].machine.ids == [1] + Array(10..<77))
    }

    @Test func `a repeated command gets its first index, between neighbours that get their own`()
        throws
    {
        let earlier = try #require(try indexes(of: propose([12]))[0])
        let indexes = try indexes(of: propose([10, 11, 12, 13, 14]))
        let first = try #require(indexes[0])
        #expect(indexes == [first, first + 1, earlier, first + 3, first + 4])
        #expect(net.nodes[0].machine.ids == [1, 12, 10, 11, 13, 14])
    }

    @Test func `a run that is too large for one message goes command by command`() throws {
        let traffic = Traffic(on: net)
        #expect(try !indexes(of: propose(Array(10..<30), padding: 14_000)).contains(nil))
        #expect(traffic.forwarded == Array(repeating: 1, count: 20))
    }

    @Test func `a run that meets a former leader has no effect, and says so`() throws {
        try net.turn(0) { $0.engine.stepDown($0.slots[0], now: net.now) }
        for outcome in try outcomes(of: propose([10, 11, 12])) {
            guard case .refused(.unavailable, _) = outcome else {
                Issue.record("\(outcome)")
                continue
            }
        }
        #expect(net.lead(0) && net.write(2, on: 1))
        #expect(net.nodes[0].machine.ids == [1, 2])
    }

    @Test(arguments: [false, true])
    func `without an answer, the outcome of each command is unknown`(isClosed: Bool) throws {
        net.isCut = { from, to in from == 1 && to == 2 }
        let tokens = try propose([10, 11, 12])
        try net.settle()
        if isClosed { net.disconnect(1) }
        #expect(
            try outcomes(of: tokens).count { if case .unknown = $0 { true } else { false } } == 3)
        #expect(net.nodes[0].machine.ids == [1, 10, 11, 12])
    }

    @Test func `a message with more commands than its request has numbers is malformed`() {
        func isRead(from request: UInt64) -> Bool {
            WireSamples.run(.runOutcome, [request, 5], [[1], [2]]).withUnsafeBytes {
                var reader = ByteReader($0)
                return (try? WireMessage.read(from: &reader)) != nil
            }
        }
        #expect(isRead(from: 126) && !isRead(from: 127) && !isRead(from: .max))
    }
}

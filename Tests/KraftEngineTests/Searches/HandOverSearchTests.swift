import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

/// Explores every order of events in hand-overs between two groups. Each group is one atomic state
/// machine, as Raft makes it. Orders and answers are never used up, so each may arrive late, twice,
/// or never. Both groups give and take, and the giver's leader may be replaced at any time.
@Suite struct HandOverSearchTests {
    @Test func `one group owns the part with all its writes, or one is giving it away`() {
        var search = HandOverSearch(orders: 3, writes: 2, streams: 2)
        #expect(search.run() == nil)
        #expect(search.takenCount > 0 && search.takenBackCount > 0)
    }
}

struct HandOverSearch {
    private enum Message: Hashable {
        case cut(giver: Int, Epoch, receiverEpoch: Epoch)
        case piece(HandOverID, to: Int, Epoch, stream: UInt64, number: Int, writes: UInt8)
        case absorb(HandOverID, to: Int, Epoch, stream: UInt64)
        case decline(HandOverID, to: Int, Epoch)
        case settle(HandOverID, Descriptor.Settlement)
        case answer(HandOverID, Descriptor.Answer)
    }

    private struct Group: Hashable {
        var descriptor: Descriptor
        /// The writes in the machine's state, one bit for each; and those in the part that it gives
        /// away, and in the pieces that have arrived.
        var writes: UInt8 = 0
        var outgoing: UInt8 = 0
        var staged: UInt8 = 0

        var isOwner: Bool { !descriptor.owned.isEmpty }
    }

    private struct State: Hashable {
        var groups: [Group]
        /// Numbers of all messages that were ever sent, ascending.
        var sent: [UInt16] = []
        var orders = 0
        var writes = 0
    }

    private static let all = KeyPart(allOf: .key)
    private let (orderLimit, writeLimit, streamLimit): (Int, Int, UInt64)
    private var messages: [Message] = []
    private var numbers: [Message: UInt16] = [:]
    private var search = StateSearch<State>()
    private(set) var takenCount = 0
    private(set) var takenBackCount = 0

    init(orders: Int, writes: Int, streams: UInt64) {
        (orderLimit, writeLimit, streamLimit) = (orders, writes, streams)
    }

    /// Returns the events that lead to a broken invariant; nil if none do.
    mutating func run() -> String? {
        let none = KeyPart(noneOf: .key)
        let first = [HandOverSearch.all, none].map {
            Group(descriptor: Descriptor(owned: $0, epoch: .first))
        }
        add(State(groups: first), cause: nil, "")
        while let (state, place) = search.next() {
            if let problem = problem(in: state) { return "\(problem):\(search.path(to: place))" }
            visitSuccessors(of: state, place)
        }
        return nil
    }

    private func problem(in state: State) -> String? {
        let all = UInt8(1 << state.writes) - 1
        let owners = state.groups.filter(\.isOwner)
        if owners.count > 1 { return "two owners" }
        if let owner = owners.first { return owner.writes == all ? nil : "a write is lost" }
        let isHeld = state.groups.contains { $0.descriptor.outgoing != nil && $0.outgoing == all }
        return isHeld ? nil : "nobody has the part with all writes"
    }

    /// Whoever may send something has sent it. That leaves out no order of events, because messages
    /// needn't arrive.
    private mutating func add(_ state: State, cause: Int?, _ event: @autoclosure () -> String) {
        var state = state
        for place in 0..<2 {
            guard let outgoing = state.groups[place].descriptor.outgoing else { continue }
            sendOrders(outgoing, state.groups[place].outgoing, to: 1 - place, &state)
        }
        for number in state.sent {
            guard case .answer(let id, let answer) = messages[Int(number)],
                let settlement = answer.settlement
            else { continue }
            send(.settle(id, settlement), &state)
        }
        search.add(state, after: cause, event())
    }

    private mutating func send(_ message: Message, _ state: inout State) {
        if numbers[message] == nil {
            numbers[message] = UInt16(messages.count)
            messages.append(message)
        }
        let number = numbers[message]!
        let place = state.sent.firstIndex { $0 >= number } ?? state.sent.count
        guard place == state.sent.count || state.sent[place] != number else { return }
        state.sent.insert(number, at: place)
    }

    /// The giver's leaders send two pieces each. They divide the part differently.
    private mutating func sendOrders(
        _ outgoing: Descriptor.Outgoing, _ writes: UInt8, to place: Int, _ state: inout State
    ) {
        let epoch = outgoing.receiverEpoch
        for stream in 1...streamLimit {
            for number in 0..<2 {
                let mask: UInt8 = (number == 0) == (stream == 1) ? 1 : 0xFE
                let piece = Message.piece(
                    outgoing.id, to: place, epoch, stream: stream, number: number,
                    writes: writes & mask)
                send(piece, &state)
            }
            send(.absorb(outgoing.id, to: place, epoch, stream: stream), &state)
        }
        send(.decline(outgoing.id, to: place, epoch), &state)
    }

    // MARK: Events

    private mutating func visitSuccessors(of state: State, _ cause: Int) {
        for place in 0..<2 {
            let group = state.groups[place]
            if group.isOwner, state.writes < writeLimit {
                var next = state
                next.groups[place].writes |= 1 << UInt8(state.writes)
                next.writes += 1
                add(next, cause: cause, "write \(state.writes) in \(place)")
            }
            // A plan reads both epochs now. Its order may arrive at any time.
            if group.isOwner, state.orders < orderLimit {
                var next = state
                next.orders += 1
                let other = state.groups[1 - place].descriptor.epoch
                send(.cut(giver: place, group.descriptor.epoch, receiverEpoch: other), &next)
                add(next, cause: cause, "order a hand-over from \(place)")
            }
        }
        for number in state.sent { deliver(messages[Int(number)], state, cause) }
    }

    private mutating func deliver(_ message: Message, _ state: State, _ cause: Int) {
        var next = state
        var answer: (HandOverID, Descriptor.Answer)?
        switch message {
        case .cut(let place, let epoch, let receiverEpoch):
            do throws(Descriptor.Rejection) {
                try next.groups[place].descriptor.give(
                    HandOverSearch.all, by: GroupID(UInt64(place)), at: epoch,
                    to: GroupID(UInt64(1 - place)), at: receiverEpoch, version: 0)
            } catch { return }
            next.groups[place].outgoing = state.groups[place].writes
            next.groups[place].writes = 0
            next.groups[place].staged = 0
        case .piece(let id, let place, let epoch, let stream, let number, let writes):
            let isNext = try? next.groups[place].descriptor.stage(
                number, of: id, stream: Term(stream), at: epoch)
            guard isNext == true else { return }
            if number == 0 { next.groups[place].staged = 0 }
            next.groups[place].staged |= writes
        case .absorb(let id, let place, let epoch, let stream):
            let before = next.groups[place].descriptor
            let said = next.groups[place].descriptor.absorb(
                HandOverSearch.all, id, stream: Term(stream), pieceCount: 2, version: 0,
                index: .zero, at: epoch)
            guard let said else { return }
            answer = (id, said)
            if next.groups[place].descriptor != before {
                takenCount += 1
                next.groups[place].writes |= state.groups[place].staged
                next.groups[place].staged = 0
            }
        case .decline(let id, let place, let epoch):
            answer = (id, next.groups[place].descriptor.decline(id, at: epoch))
            if next.groups[place].descriptor.incoming == nil { next.groups[place].staged = 0 }
        case .settle(let id, let settlement):
            let place = Int(id.giver.rawValue)
            guard next.groups[place].descriptor.settle(id, settlement) else { return }
            if settlement == .takeBack {
                takenBackCount += 1
                next.groups[place].writes |= state.groups[place].outgoing
            }
            next.groups[place].outgoing = 0
        case .answer: return
        }
        if let answer { send(.answer(answer.0, answer.1), &next) }
        if next != state { add(next, cause: cause, "\(message)") }
    }
}

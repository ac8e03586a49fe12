import KraftMultiRaft
import Synchronization
import Testing

@testable import KraftEngine
@testable import KraftHTTP
@testable import KraftServer

private func peer(
    _ node: NodeID, alive: Bool = true, hasLeft: Bool = false, groups: Int = 1,
    info: String? = nil
) -> PeerStatus {
    PeerStatus(
        node: node, address: "", isConnected: alive, isAlive: alive, sinceHeard: nil,
        queuedBytes: 0, hasLeft: hasLeft, groupsLed: 0, groups: groups,
        info: info ?? "http=h:\(node)")
}

private let elsewhere = HTTPAnswer(
    status: 503, headers: [.init(name: ServerRequest.forwardHeader, value: "true")], body: [])
private let fine = HTTPAnswer(status: 200, body: [1])

/// Passes a request on to nodes 1, 2, …, which deliver so; the answer, or the fault, and who was
/// asked.
private func pass(
    _ deliveries: [ForwardingPolicy.Delivery], method: String = "PUT", status: Int = 503,
    deadline: ContinuousClock.Instant = .now + .seconds(600)
) async -> (outcome: Result<HTTPAnswer, HTTPFault>, asked: Int) {
    let request = ServerRequest(method: method, path: "/x", parameters: QueryParameters())
    let candidates = deliveries.indices.map {
        NodeID(UInt32($0 + 1))
    }
    var instead = HTTPFault(status: status, code: "own", message: "own")
    instead.forwardTarget = .anyHolder
    let asked = Mutex(0)
    do throws(HTTPFault) {
        let answer = try await ForwardingPolicy.pass(
            request, on: candidates, instead: instead, deadline: deadline
        ) { candidate, _ in
            asked.withLock { $0 += 1 }
            return deliveries[Int(candidate.rawValue) - 1]
        }.answer
        return (.success(answer), asked.withLock { $0 })
    } catch {
        return (.failure(error), asked.withLock { $0 })
    }
}

@Suite("Requests that other nodes answer")
struct ForwardingPolicyTests {
    @Test("go to nodes that are heard and have groups, the one that answered last first")
    func candidates() {
        let peers = [
            peer(1, groups: 0), peer(2), peer(3), peer(4, alive: false), peer(5, hasLeft: true),
            peer(6, info: ""), peer(7, info: "router=hash;groups=1"),
        ]
        func nodes(_ peers: [PeerStatus], hint: NodeID? = nil) -> [NodeID] {
            ForwardingPolicy.candidates(peers, hint: hint)
        }
        #expect(nodes(peers) == [2, 3, 1])
        #expect(nodes(peers, hint: 3) == [3, 2, 1])
        #expect(nodes(peers, hint: 4) == [2, 3, 1])
        #expect(nodes([peer(4, alive: false), peer(5, hasLeft: true)]) == [4])
        let many = (1...40).map { peer(NodeID(UInt32($0))) }
        #expect(nodes(many).count == many.count)
    }

    @Test("are answered by the first that holds the group")
    func holders() async {
        let (outcome, asked) = await pass([.answered(elsewhere), .answered(fine), .answered(fine)])
        #expect(outcome == .success(fine))
        #expect(asked == 2)
        // An error of one that holds it is the answer too.
        let conflict = HTTPAnswer(status: 409, body: [])
        #expect(await pass([.answered(conflict), .answered(fine)]).outcome == .success(conflict))
    }

    @Test("are answered as before when nobody holds it")
    func nobody() async {
        for deliveries in [[], [.answered(elsewhere)]] as [[ForwardingPolicy.Delivery]] {
            guard case .failure(let fault) = await pass(deliveries, status: 404).outcome else {
                Issue.record("answered")
                continue
            }
            #expect(fault.status == 404)
            #expect(fault.forwardTarget == nil)
        }
    }

    @Test("are unavailable, never not found, when somebody could not be asked")
    func unreachable() async {
        let (outcome, asked) = await pass(
            [.notSent(reason: "refused"), .answered(elsewhere)], status: 404)
        #expect(asked == 2)
        guard case .failure(let fault) = outcome else { return #expect(Bool(false)) }
        #expect(fault.status == 503)
        #expect(fault.message.contains("node 1 can't be reached: refused"))
        #expect(await pass([.notSent(reason: ""), .answered(fine)]).outcome == .success(fine))
    }

    @Test("a write whose answer is missing may have taken effect; a read is asked of the next")
    func broken() async {
        let (outcome, asked) = await pass([.broken(reason: "reset"), .answered(fine)])
        #expect(asked == 1)
        guard case .failure(let fault) = outcome else { return #expect(Bool(false)) }
        #expect(fault.status == 504)
        #expect(fault.code == "outcome_unknown")
        let read = await pass([.broken(reason: "reset"), .answered(fine)], method: "GET")
        #expect(read.outcome == .success(fine))
        guard case .failure(let last) = await pass([.broken(reason: "")], method: "GET").outcome
        else { return #expect(Bool(false)) }
        #expect(last.status == 503)
    }

    @Test("nobody is asked after the deadline")
    func deadline() async {
        let (outcome, asked) = await pass([.answered(fine)], deadline: .now)
        #expect(asked == 0)
        guard case .failure(let fault) = outcome else { return #expect(Bool(false)) }
        #expect(fault.status == 503)
    }

    @Test("keep their query, with the time that is left")
    func target() throws {
        let parameters = try QueryParameters(
            "if_version=7&timeout_ms=5000&consistency=a%2Fb", known: ["if_version", "consistency"])
        let request = ServerRequest(method: "GET", path: "/v1/kv/a%2Fb", parameters: parameters)
        #expect(
            request.target(timeout: .milliseconds(1_234))
                == "/v1/kv/a%2Fb?if_version=7&consistency=a%2Fb&timeout_ms=1234")
        #expect(request.target(timeout: .zero).hasSuffix("timeout_ms=1"))
    }

    @Test("travel as HTTP, and so do their answers, of which the client gets what matters to it")
    func bytes() throws {
        let parameters = try QueryParameters("if_version=7", known: ["if_version"])
        let request = ServerRequest(
            method: "PUT", path: "/v1/kv/a%2Fb", parameters: parameters,
            headers: [.init(name: "Kraft-Session", value: "s")], body: [0, 255])
        let bytes = try #require(request.bytes(timeout: .seconds(1), from: 4))
        var stream = HTTPServerStream()
        bytes.withUnsafeBytes { stream.receive($0) }
        #expect(stream.next() == .head)
        #expect(stream.head.target == "/v1/kv/a%2Fb?if_version=7&timeout_ms=1000")
        #expect(stream.head["kraft-forwarded"] == "4" && stream.head["kraft-session"] == "s")
        stream.collectBody(limit: 10)
        #expect(stream.next() == .request)
        #expect(stream.body == [0, 255])
        stream.beginAnswer(409)
        stream.addField("Kraft-Group", "g")
        stream.addField("Kraft-Node", "2")
        stream.endHead(bodyCount: 2, [])
        stream.addBody([1, 2])
        stream.endAnswer()
        let expected = HTTPAnswer(
            status: 409,
            headers: [
                .init(name: "Kraft-Group", value: "g"), .init(name: "Kraft-Forwarded", value: "2"),
            ], body: [1, 2])
        #expect(ForwardingPolicy.Delivery(answer: stream.output[...], by: 2) == .answered(expected))
        // A part of it is no answer.
        guard case .broken = ForwardingPolicy.Delivery(answer: stream.output.dropLast(), by: 2)
        else {
            return #expect(Bool(false))
        }
    }

    @Test("a fault that may be served elsewhere says so to the node that passed it on")
    func header() {
        var fault = HTTPFault(.unavailable, "not here")
        #expect(HTTPAnswer.fault(fault).header("kraft-elsewhere") == nil)
        fault.forwardTarget = .anyHolder
        #expect(HTTPAnswer.fault(fault).header("kraft-elsewhere") == "true")
        fault.group = "g"
        fault.leader = "h:1"
        let back = HTTPFault(passedOn: .fault(fault))
        #expect(back.code == "unavailable" && back.message == "not here")
        #expect(back.group == "g" && back.leader == "h:1")
    }
}

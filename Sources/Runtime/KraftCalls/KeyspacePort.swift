/// The RPC layer for calls between nodes. It sends requests, matches answers by number, times
/// requests out, and serves other nodes' requests. Each adapter (event loop) of a node has a port,
/// but only the shared adapter's port uses the network; the other ports go through it.
/// Loop-confined.
///
/// A message consists of the byte 4 for a request or 5 for its answer, the request's number (8
/// bytes, little-endian), and a `KeyspaceRequest` or `KeyspaceAnswer`. An
/// answer goes on with the group's leader (4 bytes) and an index (8 bytes).
///
/// A command has the byte 6 and a compact encoding (`writeBrief`). If it succeeds, its
/// answer has the byte 7, the number, the leader, the index and the reply.
///
/// The byte 8 asks a node to relay a request. The number is followed by its receiver
/// (4 bytes).
final class KeyspacePort: LoopServer, @unchecked Sendable {
    /// The first byte of a message.
    private enum Mark: UInt8 {
        case request = 4
        case answer, briefRequest, briefAnswer, relayedRequest
    }

    /// A request that awaits its answer.
    private struct Asked {
        var node: NodeID
        var group: String
        var deadline: Instant
        /// Whether the request counts as forwarded in the metrics: it is made for a client, and
        /// this port sends it to another node.
        var isForwarded: Bool
        var isPoll: Bool
        var then: (NodeAnswer) -> Void
    }

    /// The most requests that may await an answer. Further requests fail with `overloaded`.
    private static let askedLimit = 16_384
    /// Polls for changes have a limit of their own, so that idle readers can't crowd writes out.
    private static let pollLimit: Int = 131_072
    /// How long after a request's own deadline the answer may still arrive, if links are quick.
    private static let answerTimeout = Nanoseconds.milliseconds(200)

    let node: NodeID
    private let host: any CallHost
    private let keyspaces: Keyspaces
    private var asked: [UInt64: Asked] = [:]
    /// How many of `asked` are polls.
    private var pollCount: Int = 0
    /// Starts at a random number, so that late answers to an earlier process match nothing here.
    private var nextNumber: UInt64
    private var timer: (any RepeatingTimer)?

    init(_ host: any CallHost, node: NodeID, _ keyspaces: Keyspaces) {
        (self.host, self.node, self.keyspaces) = (host, node, keyspaces)
        nextNumber = host.randomNumber() >> 1
        // It makes no requests of its own on the loop, so it needs no tokens.
        _ = host.add(self)
    }

    // MARK: Asking

    /// Sends a request to a node, and passes the answer to `then`. The answer is `notFound` if the
    /// node can't be reached; then the node has certainly not seen the request. A timeout or a lost
    /// connection gives `outcomeUnknown`.
    ///
    /// - Parameter mayRelay: Whether the request goes through a third node if the link is cut.
    func ask(
        _ node: NodeID, _ request: KeyspaceRequest, mayRelay: Bool = true,
        then: @escaping (NodeAnswer) -> Void
    ) {
        guard host.acceptsRequests else { return then(NodeAnswer(.notRunning())) }
        let isPoll: Bool = request.isPoll
        guard
            isPoll
                ? pollCount < KeyspacePort.pollLimit
                : asked.count - pollCount < KeyspacePort.askedLimit
        else {
            return then(NodeAnswer(KraftError(.overloaded, "other nodes are asked too much")))
        }
        let number = nextNumber
        nextNumber += 1
        let roundTime = host.roundTime
        let deadline =
            host.now + .milliseconds(request.timeoutMilliseconds) + KeyspacePort.answerTimeout
            + roundTime
        asked[number] = Asked(
            node: node, group: request.group, deadline: deadline,
            isForwarded: node != self.node && host.adapterIndex == 0 && !request.isOfCluster
                && !isPoll,
            isPoll: isPoll, then: then)
        if isPoll { pollCount += 1 }
        startTimer()
        if node == self.node {
            keyspaces.answer(request, on: host) { [self] in settle(number, $0) }
        } else if host.adapterIndex > 0 {
            keyspaces.hop(from: host, to: 0) { shared, then in
                shared.port.ask(node, request, then: then)
            } then: { [self] in
                settle(number, $0)
            }
        } else if !send(request, number, to: node), !(mayRelay && relay(request, number, to: node))
        {
            settle(number, NodeAnswer(KraftError(.notFound, "node \(node) can't be reached")))
        }
    }

    /// Sends a request in the shortest encoding that it has. False if it wasn't sent.
    private func send(_ request: KeyspaceRequest, _ number: UInt64, to node: NodeID) -> Bool {
        var writer = head(.briefRequest, number)
        if !request.trace.isEmpty || !request.writeBrief(to: &writer) {
            writer = head(.request, number)
            request.writeWithTrace(to: &writer)
        }
        return host.sendToServer(of: node, writer.bytes)
    }

    /// Sends a request through a third node that can reach `node`. False if it wasn't sent.
    private func relay(_ request: KeyspaceRequest, _ number: UInt64, to node: NodeID) -> Bool {
        guard let intermediary = host.intermediary(to: node) else { return false }
        asked[number]?.node = intermediary
        var writer = head(.relayedRequest, number)
        writer.write(node.rawValue)
        request.writeWithTrace(to: &writer)
        return host.sendToServer(of: intermediary, writer.bytes)
    }

    private func head(_ mark: Mark, _ number: UInt64) -> ByteWriter {
        var writer = ByteWriter(capacity: 128)
        writer.write(mark.rawValue)
        writer.write(number)
        return writer
    }

    private func settle(_ number: UInt64, _ answer: NodeAnswer) {
        guard let asked = asked.removeValue(forKey: number) else { return }
        if asked.isPoll { pollCount -= 1 }
        if asked.isForwarded { host.countForward(to: asked.node, answer.content) }
        asked.then(answer)
    }

    /// Fails the matching requests with `outcomeUnknown`.
    private func failRequests(_ reason: String, where isLost: (Asked) -> Bool) {
        for number in asked.filter({ isLost($0.value) }).keys.sorted() {
            settle(number, NodeAnswer(KraftError(.outcomeUnknown, reason)))
        }
    }

    private func startTimer() {
        guard timer == nil else { return }
        timer = host.every(milliseconds: 50) { [unowned self] in
            let now = host.now
            failRequests("no answer in time") { $0.deadline <= now }
            // Without open requests there are no deadlines to check.
            if asked.isEmpty { timer.take()?.stop() }
        }
    }

    // MARK: Messages

    func received(_ message: [UInt8], from node: NodeID) {
        message.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let mark = try? reader.read(UInt8.self),
                let number = try? reader.read(UInt64.self)
            else { return }
            switch mark {
            case Mark.request.rawValue:
                serve(try? KeyspaceRequest(withTrace: &reader), number, for: node)
            case Mark.relayedRequest.rawValue:
                guard let receiver = try? NodeID(reader.read(UInt32.self)) else { return }
                serve(
                    try? KeyspaceRequest(withTrace: &reader), number, for: node,
                    relayingTo: receiver)
            case Mark.briefRequest.rawValue:
                serve(try? KeyspaceRequest(brief: &reader), number, for: node, isBrief: true)
            case Mark.briefAnswer.rawValue where asked[number]?.node == node:
                guard let leader = try? NodeID(reader.read(UInt32.self)),
                    let index = try? reader.read(UInt64.self),
                    let reply = try? reader.read(count: reader.remaining)
                else { return }
                var answer = NodeAnswer(.done([UInt8](reply)), leader: leader.isNone ? nil : leader)
                answer.index = LogIndex(index)
                settle(number, answer)
            case Mark.answer.rawValue where asked[number]?.node == node:
                reader.content = .reply
                guard let content = try? KeyspaceAnswer(from: &reader),
                    let leader = try? NodeID(reader.read(UInt32.self)),
                    let index = try? reader.read(UInt64.self)
                else { return }
                var answer = NodeAnswer(content, leader: leader.isNone ? nil : leader)
                answer.index = LogIndex(index)
                settle(number, answer)
            default: break
            }
        }
    }

    /// Executes or relays another node's request, and sends the answer back.
    ///
    /// - Parameter request: Nil if it can't be decoded, as when a newer version has sent it.
    private func serve(
        _ request: KeyspaceRequest?, _ number: UInt64, for node: NodeID, isBrief: Bool = false,
        relayingTo receiver: NodeID? = nil
    ) {
        func reply(_ answer: NodeAnswer) -> Bool {
            var brief: [UInt8]?
            if isBrief, case .done(let reply) = answer.content { brief = reply }
            var writer = head(brief == nil ? .answer : .briefAnswer, number)
            if brief == nil { answer.content.encode(into: &writer) }
            writer.write((answer.leader ?? .none).rawValue)
            writer.write(answer.index.rawValue)
            writer.write(raw: brief ?? [])
            return host.sendToServer(of: node, writer.bytes)
        }
        guard let request, host.acceptsRequests else {
            _ = reply(NodeAnswer(.cannotServe))
            return
        }
        func finish(_ answer: NodeAnswer) {
            if reply(answer) { return }
            // The answer may be too large, so try a short error. If the connection is lost instead,
            // the other node notices that itself.
            _ = reply(NodeAnswer(KraftError(.outcomeUnknown, "the answer is too long to be sent")))
        }
        guard let receiver else { return keyspaces.answer(request, on: host, then: finish) }
        ask(receiver, request, mayRelay: false, then: finish)
    }

    // MARK: LoopServer

    func disconnected(from node: NodeID) {
        // The requests of a dedicated adapter are on the shared one's connections.
        if host.adapterIndex == 0 { failRequests("the connection was lost") { $0.node == node } }
    }

    func abandoned() { failRequests("the node is shutting down") { _ in true } }

    func end(then: @escaping () -> Void) {
        abandoned()
        keyspaces.remove(callsAt: host.adapterIndex)
        then()
    }

    func turnEnds() {}

    func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) { preconditionFailure("it has no requests on the loop") }

    func readReady(_ token: RequestToken, _ slot: GroupSlot) {
        preconditionFailure("it has no requests on the loop")
    }
}

extension KeyspaceRequest {
    var isOfCluster: Bool { if case .cluster = work { true } else { false } }
}

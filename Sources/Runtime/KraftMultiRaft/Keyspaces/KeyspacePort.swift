import KraftLoop

/// Asks other nodes about groups of keyspaces that aren't on this one, and answers them. Loop-confined.
///
/// A message consists of the byte 4 for a request or 5 for its answer, the request's number (8 bytes,
/// little-endian), and a `KeyspaceRequest` or `KeyspaceAnswer`.
final class KeyspacePort: LoopServer, @unchecked Sendable {
    private enum Mark: UInt8 {
        case request = 4
        case answer
    }

    private struct Asked {
        var node: NodeID
        var deadline: Instant
        var call: KeyspaceCall
    }

    /// The limit of requests that wait for other nodes. Further ones are `overloaded`.
    private static let askedLimit = 16_384
    /// How long after a request's own deadline the answer may still arrive.
    private static let patience = Nanoseconds(.milliseconds(200))

    private let driver: NodeDriver
    /// Carries out another node's request.
    private let serve: @Sendable (KeyspaceRequest) async -> KeyspaceAnswer
    private var asked: [UInt64: Asked] = [:]
    /// Starts at a random number, so that late answers to an earlier process match nothing here.
    private var nextNumber = UInt64.random(in: 0...UInt64.max >> 1)
    private var timer: LoopTimer?

    init(
        _ driver: NodeDriver, serve: @escaping @Sendable (KeyspaceRequest) async -> KeyspaceAnswer
    ) {
        (self.driver, self.serve) = (driver, serve)
        // It makes no requests of its own on the loop, so it needs no tokens.
        _ = driver.add(self)
    }

    /// Ends the call with `notFound` if the node can't be reached. Then it has certainly not seen the
    /// request.
    func ask(_ node: NodeID, _ request: KeyspaceRequest, call: KeyspaceCall) {
        guard driver.acceptsRequests else { return call.fail(.notRunning(call.group)) }
        guard asked.count < KeyspacePort.askedLimit else {
            return call.fail(
                KraftError(.overloaded, "other nodes are asked too much", group: call.group))
        }
        let number = nextNumber
        nextNumber += 1
        guard send(.request, number, request, to: node) else {
            return call.fail(
                KraftError(.notFound, "node \(node) can't be reached", group: call.group))
        }
        let time = Nanoseconds(.milliseconds(Int64(clamping: request.timeoutMilliseconds)))
        let deadline = driver.now + time + KeyspacePort.patience
        asked[number] = Asked(node: node, deadline: deadline, call: call)
        guard timer == nil else { return }
        timer = LoopTimer(driver.loop, everyMilliseconds: 50) { [unowned self] in
            let now = driver.now
            lose("no answer in time") { $0.deadline <= now }
        }
    }

    private func send(
        _ mark: Mark, _ number: UInt64, _ content: some BinaryCodable, to node: NodeID
    ) -> Bool {
        var writer = ByteWriter(capacity: 128)
        writer.write(mark.rawValue)
        writer.write(number)
        content.encode(into: &writer)
        return driver.sendToServer(of: node, writer.bytes)
    }

    func received(_ message: [UInt8], from node: NodeID) {
        message.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let byte = try? reader.read(UInt8.self), let mark = Mark(rawValue: byte),
                let number = try? reader.read(UInt64.self)
            else { return }
            switch mark {
            case .request: take(number, try? KeyspaceRequest(from: &reader), from: node)
            case .answer:
                reader.content = .reply
                guard asked[number]?.node == node, let answer = try? KeyspaceAnswer(from: &reader),
                    let call = asked.removeValue(forKey: number)?.call
                else { return }
                call.resume(.success(answer))
                stopTimer()
            }
        }
    }

    /// - `request`: nil if a newer version has sent it.
    private func take(_ number: UInt64, _ request: KeyspaceRequest?, from node: NodeID) {
        guard let request, driver.acceptsRequests else {
            let refusal = KeyspaceAnswer(KraftError(.notFound, "this node can't serve the request"))
            _ = send(.answer, number, refusal, to: node)
            return
        }
        Task { [self] in
            let answer = await serve(request)
            driver.loop.execute { [self] in
                if send(.answer, number, answer, to: node) { return }
                // A shorter one may fit. If there is no connection, the other node has noticed that.
                let refusal = KeyspaceAnswer(
                    KraftError(.outcomeUnknown, "the answer is too long to be sent"))
                _ = send(.answer, number, refusal, to: node)
            }
        }
    }

    private func lose(_ reason: String, where isLost: (Asked) -> Bool) {
        for (number, lost) in asked.filter({ isLost($0.value) }) {
            asked[number] = nil
            lost.call.fail(KraftError(.outcomeUnknown, reason, group: lost.call.group))
        }
        stopTimer()
    }

    /// Without open requests there are no deadlines to check.
    private func stopTimer() {
        guard asked.isEmpty else { return }
        timer?.stop()
        timer = nil
    }

    // MARK: LoopServer

    func disconnected(from node: NodeID) { lose("the connection was lost") { $0.node == node } }
    func abandoned() { lose("the node is shutting down") { _ in true } }

    func end(then: @escaping () -> Void) {
        abandoned()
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

/// A request to another node; ends with its answer.
final class KeyspaceCall: WaitingCall<Result<KeyspaceAnswer, KraftError>>, @unchecked Sendable {
    override func value(for error: KraftError) -> Result<KeyspaceAnswer, KraftError> {
        .failure(error)
    }
}

import KraftHTTP
import KraftLoop
import KraftMultiRaft

/// HTTP requests and responses that travel over the connection between two nodes. `Relay` forwards
/// requests with `ask`, and `HTTPPort` answers the requests that `received` returns. Used only on
/// the node's event loop.
///
/// A message consists of one byte (0 for a request, 1 for a response), the request's number (8
/// bytes, little-endian), and the HTTP/1.1 message.
final class PeerRequests {
    private enum Kind: UInt8 { case request, answer }
    private static let headerSize = 9
    private static let tickMilliseconds: UInt64 = 50

    /// A request that waits for its response.
    private struct Open {
        var node: NodeID
        var deadline: UInt64
        var then: (ForwardingPolicy.Delivery) -> Void
    }

    private let driver: NodeDriver
    private var open: [UInt64: Open] = [:]
    /// Starts at a random number, so that late responses to an earlier process match nothing here.
    private var nextNumber = UInt64.random(in: 0...UInt64.max >> 1)
    private var timer: LoopTimer?

    init(_ driver: NodeDriver) { self.driver = driver }

    /// Sends a request to another node. `then` is called once, on the loop.
    func ask(
        _ node: NodeID, _ request: [UInt8], timeout: Duration,
        then: @escaping (ForwardingPolicy.Delivery) -> Void
    ) {
        let number = nextNumber
        nextNumber += 1
        guard driver.sendToServer(of: node, message(.request, number, request)) else {
            return then(.notSent(reason: "no connection"))
        }
        let deadline = driver.now + Nanoseconds(timeout)
        open[number] = Open(node: node, deadline: deadline.nanoseconds, then: then)
        guard timer == nil else { return }
        timer = LoopTimer(driver.loop, everyMilliseconds: PeerRequests.tickMilliseconds) {
            [unowned self] in
            let now = driver.loop.now
            end("no answer in time") { $0.deadline <= now }
        }
    }

    func reply(to node: NodeID, _ number: UInt64, _ answer: [UInt8]) {
        if driver.sendToServer(of: node, message(.answer, number, answer)) { return }
        // If the response was too long, a short error may still fit. If there is no connection,
        // nothing can be sent.
        let fault = HTTPAnswer.fault(HTTPFault(.unavailable, "the answer can't be forwarded"))
        let text =
            "HTTP/1.1 503 \r\nContent-Type: application/json\r\n"
            + "Content-Length: \(fault.body.count)\r\n\r\n"
        _ = driver.sendToServer(
            of: node, message(.answer, number, Array(text.utf8) + fault.body))
    }

    private func message(_ kind: Kind, _ number: UInt64, _ bytes: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: PeerRequests.headerSize + bytes.count)
        writer.write(kind.rawValue)
        writer.write(number)
        writer.write(raw: bytes)
        return writer.bytes
    }

    /// Handles a message from another node. Returns it if it is a request.
    func received(
        _ message: [UInt8], from node: NodeID
    ) -> (number: UInt64, bytes: ArraySlice<UInt8>)? {
        guard message.count > PeerRequests.headerSize, let kind = Kind(rawValue: message[0])
        else { return nil }
        let number = message.withUnsafeBytes {
            UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: 1, as: UInt64.self))
        }
        let rest = message[PeerRequests.headerSize...]
        guard kind == .answer else { return (number, rest) }
        if open[number]?.node == node, let asked = open.removeValue(forKey: number) {
            asked.then(ForwardingPolicy.Delivery(answer: rest, by: node))
            stopTimer()
        }
        return nil
    }

    /// Without open requests there are no deadlines to check.
    private func stopTimer() {
        guard open.isEmpty else { return }
        timer?.stop()
        timer = nil
    }

    func disconnected(from node: NodeID) {
        end("the connection was lost") { $0.node == node }
    }

    func abandon() { end("this node is shutting down") { _ in true } }

    private func end(_ reason: String, where isOver: (Open) -> Bool) {
        let over = open.filter { isOver($0.value) }
        for number in over.keys { open[number] = nil }
        for asked in over.values { asked.then(.broken(reason: reason)) }
        stopTimer()
    }
}

extension ForwardingPolicy.Delivery {
    private static let keptFields = ["content-type", "etag", "retry-after"]

    /// Reads another node's response. Keeps only the headers that matter to the client.
    init(answer: ArraySlice<UInt8>, by node: NodeID) {
        var reader = HTTPResponseReader()
        answer.withUnsafeBytes { reader.receive($0) }
        var body: [UInt8] = []
        while true {
            switch reader.next() {
            case .head: continue
            case .part: body += reader.takeBody()
            case .none, .malformed:
                self = .broken(reason: "it isn't complete")
                return
            case .end:
                body += reader.takeBody()
                var kept: [HTTPAnswer.Header] = []
                for index in 0..<reader.head.fieldCount {
                    let name = reader.head.name(at: index)
                    let lower = name.lowercased()
                    guard
                        Self.keptFields.contains(lower) || lower.hasPrefix("kraft-"),
                        lower != "kraft-node"
                    else { continue }
                    kept.append(.init(name: name, value: reader.head.value(at: index)))
                }
                kept.append(.init(name: ServerRequest.forwardedHeader, value: "\(node)"))
                self = .answered(
                    HTTPAnswer(status: reader.head.status, headers: kept, body: body))
                return
            }
        }
    }
}

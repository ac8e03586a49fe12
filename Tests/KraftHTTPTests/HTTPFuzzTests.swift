import Foundation
import KraftSeeds
import Testing

@testable import KraftHTTP

@Suite("Fuzz: HTTP")
struct HTTPFuzzTests {
    private static let requests = [
        "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n",
        "PUT /v1/kv/a?if_version=0 HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nvalue",
        "POST /v1/kv/a/append HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
            + "3\r\nabc\r\n10;x=y\r\n0123456789abcdef\r\n0\r\nTrailer: t\r\n\r\n",
        "PUT /v1/kv/a HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\na",
        "DELETE /v1/kv/a HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", "PRI * HTTP/2.0\r\n\r\n",
    ].map { Array($0.utf8) }

    /// What the stream makes of the bytes: each request, or where it gave up.
    private func understand(_ bytes: [UInt8], partSize: Int) -> [String] {
        var stream = HTTPServerStream()
        var found: [String] = []
        var rest = bytes[...]
        while !rest.isEmpty, !stream.isEnding {
            let part = Array(rest.prefix(partSize))
            rest = rest.dropFirst(part.count)
            part.withUnsafeBytes { stream.receive($0) }
            loop: while true {
                let event = stream.next()
                switch event {
                case .none, .part: break loop
                case .head:
                    stream.collectBody(limit: 64)
                    continue
                case .request: found.append("\(stream.head.target) \(stream.body)")
                case .tooLarge, .malformed: found.append("\(event)")
                }
                stream.beginAnswer(200)
                stream.endHead(bodyCount: 0, [])
                stream.endAnswer()
            }
        }
        return found
    }

    @Test("any bytes are understood the same, however they are cut, or end their connection")
    func anyBytes() {
        let rounds = FuzzRounds(20_000, environment: ProcessInfo.processInfo.environment)
        rounds.run { mutator in
            var bytes: [UInt8] = []
            for _ in 0..<mutator.random.number(in: 1...3) {
                var request = mutator.random.pick(HTTPFuzzTests.requests)
                if mutator.random.chance(700) {
                    mutator.mutate(&request, others: HTTPFuzzTests.requests)
                }
                bytes += request
            }
            let whole = understand(bytes, partSize: .max)
            let cut = understand(bytes, partSize: mutator.random.number(in: 1...9))
            #expect(whole == cut, "\(FuzzRounds.reproduction(mutator.seed))")
        }
    }
}

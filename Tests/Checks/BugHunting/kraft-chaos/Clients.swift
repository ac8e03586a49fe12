import Foundation
import KraftHTTPClient
import KraftHarness
import KraftTestKit

/// One client. It sends one request at a time to any node and records the outcome. After an unknown
/// outcome it continues as another process, as a history requires. In a session, it sends the request
/// again instead.
final class ChaosClient: @unchecked Sendable {
    enum Result {
        case answered(KeyValueModel.Answer)
        case refused
        case unknown
    }

    private let cluster: ChaosCluster
    private let book: HistoryBook
    private let keys: Int
    private let usesLeases: Bool
    private let keysMove: Bool
    private var random: SeededGenerator
    private var session: ClientSession?
    private var process: Int
    private var writes = 0
    private let number: Int
    private let name: @Sendable (_ key: Int) -> String
    /// The versions that this client saw last. It uses them for conditions that may hold.
    private var versions: [String: UInt64] = [:]

    init(
        number: Int, seed: UInt64, cluster: ChaosCluster, book: HistoryBook, keys: Int,
        usesLeases: Bool, keysMove: Bool = false, session: ClientSession? = nil,
        name: @escaping @Sendable (_ key: Int) -> String = { "chaos-\($0)" }
    ) {
        self.number = number
        self.name = name
        process = number
        self.cluster = cluster
        self.book = book
        self.keys = keys
        self.usesLeases = usesLeases
        self.keysMove = keysMove
        self.session = session
        random = SeededGenerator(seed: seed &* 1_000_003 &+ UInt64(number))
    }

    func run(while isWanted: @Sendable () -> Bool) async {
        while isWanted() {
            let key = Int.random(in: 0..<keys, using: &random)
            let node = Int.random(in: 1...cluster.count, using: &random)
            let isDone = await ask(operation(on: key), key: key, through: node)
            if !isDone { return }
        }
    }

    func read(key: Int, through node: Int) async { _ = await ask(.get, key: key, through: node) }

    /// Each key has one kind of value, so that its operations fit together: numbers, growing texts,
    /// and values that are put, deleted and exchanged.
    private func operation(on key: Int) -> KeyValueModel.Operation {
        if Int.random(in: 0..<10, using: &random) < 4 { return .get }
        writes += 1
        let mark = Array("\(number).\(writes);".utf8)
        switch key % 4 {
        case 0: return .increment(by: Int64.random(in: 1...9, using: &random))
        case 1:
            // Restart the text now and then, because one that only grows reveals nothing new.
            return Int.random(in: 0..<20, using: &random) == 0 ? .put(mark) : .append(mark)
        default:
            switch Int.random(in: 0..<10, using: &random) {
            case 0: return .delete()
            case 1...3: return .put(mark, ifVersion: versions[name(key)] ?? 0)
            default: return .put(mark)
            }
        }
    }

    private func ask(
        _ operation: KeyValueModel.Operation, key: Int, through node: Int
    ) async -> Bool {
        let name = name(key)
        var consistency: ReadPromise?
        if operation == .get {
            let isLease = usesLeases && Int.random(in: 0..<3, using: &random) == 0
            consistency = isLease ? .lease : .linearizable
        }
        guard
            let ticket = book.begin(process: process, key: name, operation, consistency)
        else { return false }
        let (result, server) = await send(operation, consistency, name, node)
        book.end(ticket, result, by: server)
        switch result {
        case .answered(.value(_, let version?)), .answered(.written(let version?)):
            versions[name] = version
        case .answered: break
        case .refused: try? await Task.sleep(for: .milliseconds(2))
        case .unknown: process += 1_000
        }
        return true
    }

    // MARK: HTTP

    private static let timeoutMilliseconds = 1_500

    private func request(
        _ operation: KeyValueModel.Operation, _ consistency: ReadPromise?, _ key: String
    ) -> (method: HTTPMethod, path: String, body: [UInt8]?) {
        var path = "/v1/kv/\(key)"
        let timeout =
            session == nil ? ChaosClient.timeoutMilliseconds : ClientSession.timeoutMilliseconds
        var query = "?timeout_ms=\(timeout)"
        var method = HTTPMethod.get
        var body: [UInt8]?
        switch operation {
        case .get:
            if let consistency { query += "&consistency=\(consistency.rawValue)" }
        case .put(let value, let version):
            method = .put
            body = value
            if let version { query += "&if_version=\(version)" }
        case .delete: method = .delete
        case .append(let piece):
            method = .post
            path += "/append"
            body = piece
        case .increment(let by):
            method = .post
            path += "/increment"
            query += "&by=\(by)"
        }
        return (method, path + query, body)
    }

    private func send(
        _ operation: KeyValueModel.Operation, _ consistency: ReadPromise?, _ key: String,
        _ node: Int
    ) async -> (Result, HistoryBook.Server) {
        let (method, path, body) = request(operation, consistency, key)
        do {
            let response: HTTPClientAnswer?
            if session == nil {
                response = try await cluster.nodes.send(
                    method, path, to: node, body: body,
                    limit: .milliseconds(ChaosClient.timeoutMilliseconds + 1_000))
            } else {
                response = await session?.send(method, path, body: body)
            }
            guard let response else { return (.unknown, HistoryBook.Server()) }
            let answer = Answer(
                status: response.status, headers: response.headers, bytes: response.body)
            return (result(operation, answer), answer.server)
        } catch {
            let isNeverSent = (error as? HTTPClientError)?.isNeverSent == true
            return (isNeverSent ? .refused : .unknown, HistoryBook.Server())
        }
    }

    private struct Answer {
        var status: Int
        var headers: HTTPFields
        var bytes: [UInt8]
        var body: Body?

        init(status: Int, headers: HTTPFields, bytes: [UInt8]) {
            self.status = status
            self.headers = headers
            self.bytes = bytes
            // A value that was read is the plain body.
            if headers.first(name: "Kraft-Group") == nil {
                body = try? JSONDecoder().decode(Body.self, from: Data(bytes))
            }
        }

        func number(_ header: String) -> UInt64? {
            headers.first(name: header).flatMap { UInt64($0) }
        }

        /// The node that was asked may have forwarded the request.
        var server: HistoryBook.Server {
            HistoryBook.Server(
                node: number("Kraft-Forwarded") ?? number("Kraft-Node"),
                group: headers.first(name: "Kraft-Group") ?? body?.group ?? body?.error?.group)
        }
    }

    private struct Body: Decodable {
        var group: String?
        var version: UInt64?
        var value: Int64?
        var length: Int?
        var existed: Bool?
        var index: UInt64?
        var error: Fault?

        struct Fault: Decodable {
            var code: String
            var group: String?
            var version: UInt64?
        }
    }

    private func result(_ operation: KeyValueModel.Operation, _ answer: Answer) -> Result {
        if case .get = operation {
            switch answer.status {
            case 200:
                return .answered(.value(answer.bytes, version: answer.number("Kraft-Version")))
            case 404: return .answered(.missing)
            default: return .refused
            }
        }
        let body = answer.body
        switch answer.status {
        case 200: break
        case 409: return .answered(.conflict(version: body?.error?.version))
        case 504: return .unknown
        default:
            // A response that isn't part of the API proves nothing.
            return body?.error == nil ? .unknown : .refused
        }
        guard let body else { return .unknown }
        switch operation {
        case .get: return .unknown
        case .put: return .answered(.written(version: body.version))
        case .delete:
            let index = keysMove ? nil : body.index
            return .answered(.deleted(existed: body.existed ?? false, index: index))
        case .append: return .answered(.appended(length: body.length, version: body.version))
        case .increment:
            guard let value = body.value else { return .unknown }
            return .answered(.incremented(value: value, version: body.version))
        }
    }
}

/// Random numbers from a seed (SplitMix64).
struct SeededGenerator: RandomNumberGenerator, Sendable {
    private var state: UInt64
    init(seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var z = state
        z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
        return z ^ (z >> 31)
    }
}

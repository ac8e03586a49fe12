import Foundation
import KraftBodies
import KraftHTTP
import KraftMultiRaft
import KraftRedis
import KraftSeeds
import KraftSettings
import KraftVectorMachine
import KraftVectors
import Testing

@testable import KraftKeyValueService
@testable import KraftKeyspaces
@testable import KraftQueueService
@testable import KraftServer
@testable import KraftVectorService
@testable import kraft_node

/// A parser of untrusted bytes, with valid inputs.
private struct FuzzedParser: Sendable {
    let samples: [[UInt8]]
    let sizeBytes: Int
    let parse: @Sendable ([UInt8]) throws -> Void

    /// - Parameter sizeBytes: The size of the inputs. Text from a request's head can't be much over 64 KiB.
    init(
        _ samples: [String], binary: [[UInt8]?] = [], sizeBytes: Int = 512 << 10,
        _ parse: @escaping @Sendable ([UInt8]) throws -> Void
    ) {
        self.samples = samples.map { Array($0.utf8) } + binary.compactMap(\.self)
        self.sizeBytes = sizeBytes
        self.parse = parse
    }
}

extension FuzzedParser {
    /// Lower than on any route, in proportion to the inputs.
    private static let valueLimit: Int = 2_000

    private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

    private static func request(_ field: String, body: [UInt8] = []) throws -> ServerRequest {
        let head: HTTPHead = TestRoutes.head("POST /v1/cluster/init", [field])
        return ServerRequest(head, try RequestHead(head, TestRoutes.table), body: body)
    }

    static let all: [String: FuzzedParser] = [
        "JSON": FuzzedParser([#"{"a_b":["\u00e9",-1.5e3,{"payload":[null]}],"a_b":1}"#]) {
            _ = try JSON(parsing: $0, valueLimit: valueLimit, verbatim: ["payload"])
        },
        "bodies": FuzzedParser([#"{"node_id":3,"enabled":true}"#]) {
            _ = try MaintenanceRequest(request: JSON(parsing: $0, valueLimit: valueLimit))
        },
        "transactions": FuzzedParser([#"{"writes":[{"put":{"key":"a","value":"b"}}]}"#]) {
            _ = try TransactionBody($0, QueryParameters())
        },
        // A filter is written again for the shards, and its escapes may make it six times as long.
        "filters": FuzzedParser(
            [
                #"{"must":{"key":"a.b[0]","match":{"text":"a b"}}}"#,
                #"{"must":{"key":"a","range":{"gt":"2024-01-02T03:04:05Z"}}}"#,
                #"{"must":{"has_id":["a",{"vector":[1,2]}]}}"#,
            ], sizeBytes: 256 << 10
        ) { _ = try Selection(VectorOperation.count.parseRequest($0, valueLimit: valueLimit)) },
        "payload paths": FuzzedParser([#"a."b".c[][1]"#]) { _ = try PayloadPath(text($0)) },
        "collections": FuzzedParser([
            #"{"vectors":{"a":{"size":2,"distance":"Dot"}},"metadata":{"b":"cdefghij"}}"#
        ]) {
            _ = try CollectionSpec(
                "c", creation: VectorOperation.create.parseRequest($0, valueLimit: valueLimit))
        },
        "SQS URLs": FuzzedParser([#"{"QueueUrl":"http://a/0/q"}"#]) {
            _ = try SQSCall(request("X-Amz-Target: AmazonSQS.PurgeQueue", body: $0))
        },
        "SQS ARNs": FuzzedParser([#"{"SourceArn":"arn:aws:sqs:r:0:q"}"#]) {
            _ = try SQSCall(request("X-Amz-Target: AmazonSQS.StartMessageMoveTask", body: $0))
        },
        "redrive policies": FuzzedParser([
            #"{"deadLetterTargetArn":"arn:aws:sqs:r:0:q","maxReceiveCount":3,"a":[1]}"#
        ]) { _ = try QueueAttributes.redrive(text($0)) },
        "signatures": FuzzedParser(
            ["a/20240102/r/sqs/aws4_request, SignedHeaders=host;x-amz-date, Signature=00"],
            sizeBytes: 64 << 10
        ) {
            let value: String = text($0.filter { (0x20..<0x7F).contains($0) })
            let signed = try request("Authorization: AWS4-HMAC-SHA256 Credential=\(value)")
            try SignatureV4(signed)?.verify(signed, key: [1])
        },
        "HTTP": FuzzedParser([
            "PUT /a?b=c HTTP/1.1\r\nA: b\r\nTransfer-Encoding: chunked\r\n\r\n1;x\r\na\r\n0\r\nT: t\r\n\r\n"
        ]) { bytes in
            var stream = HTTPServerStream()
            bytes.withUnsafeBytes { stream.receive($0) }
            guard stream.next() == .head else { return }
            stream.collectBody(limit: 1 << 20)
            _ = stream.next()
        },
        "queries": FuzzedParser(["a=b+c%20&timeout_ms=5"], sizeBytes: 64 << 10) {
            _ = try QueryParameters(text($0)[...], known: ["a"])
        },
        "headers": FuzzedParser([#""1", W/"2""#, "0123456789abcdef-60000"], sizeBytes: 64 << 10) {
            _ = SessionToken(text($0))
            _ = try Preconditions([.init(name: "If-Match", value: text($0))])
        },
        "RESP": FuzzedParser(["*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "SET a \"\\x41\" b\r\n"]) { bytes in
            var reader = RedisReader()
            bytes.withUnsafeBytes { reader.receive($0) }
            for _ in 0..<100 { guard reader.next() == .command else { break } }
        },
        "cursors": FuzzedParser(["AQAAAAAAAAAAAAAAAAAAAA-_"]) {
            let table = try KeyspaceTable("a", .range(borders: []))
            _ = try FeedScope(table, KeyInterval(start: [], end: nil)).cursor(from: text($0))
        },
        "settings": FuzzedParser(["id: 1\npeers: 1=a:1,2=[::1]:2\n"], sizeBytes: 16 << 10) {
            // These errors go to the operator, and quote whole values.
            _ = try? NodeSettings([SettingsLayer(yaml: text($0), file: "node.yaml")])
        },
        // The value format takes about 40 bytes for each item, and an item may be one byte.
        "frames": FuzzedParser(
            [],
            binary: [
                ByteWriter.bytes(of: KeyDivision.range(borders: ["a", "b"])),
                ByteWriter.bytes(of: [ClientAddress(1, "a:1")]),
                GroupName("a").flatMap {
                    ByteWriter.bytes(
                        of: KeyspaceRequest($0, .touch(sessions: [1]), timeout: .seconds(1)))
                },
            ], sizeBytes: 32 << 10
        ) {
            _ = ByteReader.value(KeyDivision.self, of: $0, as: .reply)
            _ = ByteReader.value([ClientAddress].self, of: $0, as: .reply)
            _ = ByteReader.value(KeyspaceRequest.self, of: $0, as: .command)
        },
    ]
}

extension ByteMutator {
    /// Texts that parsers divide at, escape, or count as one character.
    private static let fillers: [String] = [
        "\n", "_", "\u{301}", "\u{7F}", "1", "1,", "a.", "a ", "a/", "a:", ":", "[", "[],", "\\n",
    ]

    /// Makes the bytes this long, by repeating a filler or a part of them in one place.
    fileprivate mutating func inflate(_ bytes: inout [UInt8], to count: Int) {
        let index: Int = random.below(bytes.count + 1)
        var part: [UInt8] = Array(bytes[index...].prefix(random.number(in: 1...8)))
        if part.isEmpty || random.chance(700) { part = Array(random.pick(Self.fillers).utf8) }
        // Swift normalizes combining marks to compare them. Only the limits on texts bound that memory.
        let count: Int = part == Array("\u{301}".utf8) ? min(count, 128 << 10) : count
        while 2 * part.count <= count { part += part }
        bytes.insert(contentsOf: part, at: index)
    }
}

/// Each parser runs in a process of its own, so that the process's peak memory is the parser's.
@Suite("Fuzz: the memory of parsers", .enabled(if: peakBytes() != nil))
struct ParserMemoryFuzzTests {
    /// Sixteen times the largest input.
    private static let limitBytes: Int = 8 << 20

    @Test(arguments: FuzzedParser.all.keys.sorted())
    func `a large input takes little memory, and its error is short`(name: String) async {
        await #expect(processExitsWith: .success) { [name = name as String] in
            try ParserMemoryFuzzTests.fuzz(name)
        }
    }

    private static func fuzz(_ name: String) throws {
        let parser: FuzzedParser = try #require(FuzzedParser.all[name])
        // Small inputs load the parser's code and tables, which aren't counted.
        FuzzRounds(100, environment: [:]).run { mutator in
            var bytes: [UInt8] = mutator.random.pick(parser.samples)
            if mutator.random.chance(800) { mutator.mutate(&bytes) }
            try? parser.parse(bytes)
        }
        let start: Int = try #require(peakBytes())
        try FuzzRounds(40, environment: ProcessInfo.processInfo.environment).run { mutator in
            var bytes: [UInt8] = mutator.random.pick(parser.samples)
            if mutator.random.chance(200) { mutator.mutate(&bytes, others: parser.samples) }
            mutator.inflate(&bytes, to: parser.sizeBytes)
            var messageBytes: Int = 0
            do { try parser.parse(bytes) } catch { messageBytes = "\(error)".utf8.count }
            let grownBytes: Int = try #require(peakBytes()) - start
            let replay: Comment =
                "\(name), \(grownBytes) bytes: \(FuzzRounds.reproduction(mutator.seed))"
            try #require(grownBytes <= limitBytes, replay)
            try #require(messageBytes <= 4 << 10, replay)
        }
    }
}

/// The most memory that this process has had resident. Nil on systems other than Linux.
private func peakBytes() -> Int? {
    let status: String? = try? String(contentsOfFile: "/proc/self/status", encoding: .utf8)
    let line: Substring? = status?.split(separator: "\n").first { $0.hasPrefix("VmHWM") }
    return line.flatMap { Int($0.filter(\.isNumber)) }.map { $0 << 10 }
}

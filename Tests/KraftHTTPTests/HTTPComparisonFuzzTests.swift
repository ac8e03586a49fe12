import Foundation
import KraftSeeds
import Testing

@testable import KraftHTTP

/// Gives damaged messages to our parser and to h11, an independent one in Python.
///
/// If both accept a message, they must agree on all of it and on where it ends. If only one does,
/// the reason must be in one of the two lists below.
@Suite("Fuzz: HTTP beside h11", .enabled(if: H11.isInstalled, "needs Debian's python3-h11"))
struct HTTPComparisonFuzzTests {
    private static let chunks = "3\r\nabc\r\n0A;x=\"y\\\"\";z\r\n0123456789\r\n0\r\nT: t\r\n\r\n"
    private static let requests = [
        "GET /v1/kv/a?b=c HTTP/1.1\r\nHost: x\r\nAccept: \t*/* \r\nEmpty:\r\n\r\n",
        "PUT http://x/a HTTP/1.1\r\nHost: x\r\ncontent-length: 12\r\n\r\nhello, world",
        "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks,
        "DELETE /a HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: 1\r\n\r\na",
    ]
    private static let responses = [
        "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nKraft-Node: 1\r\n\r\nvalue",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks,
        "HTTP/1.1 100 Continue\r\n\r\n", "HTTP/1.0 404\r\nA: b\r\n\r\nuntil the end",
        "HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n",
    ]

    /// What only we refuse: patterns in the message that h11 has accepted.
    private static let stricter = [
        "bare LF or CR": #"(?<!\r)\n|\r(?!\n)"#,
        "control character": #"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]"#,
        "obs-fold": #"\r\n[ \t]"#,
        "two lengths": #"(?i)\ncontent-length:[\s\S]*\n(content-length|transfer-encoding):"#,
        "framing after chunked":
            #"(?i)\ntransfer-encoding:[\s\S]*\n(content-length|transfer-encoding):"#,
        "list of lengths": #"(?i)\ncontent-length:[^\r]*,"#,
        "unknown version": #"^([^ ]+ [^ ]+ )?HTTP/(?!1\.[01]|0\.9|2\.0)"#,
        "form of the target": #"^(?!HTTP/\d\.\d )[^ ]+ (?![/*]|[A-Za-z]+://)"#,
        "space after a chunk's size": #"\r\n[0-9A-Fa-f]+[ \t]+\r\n"#,
        "chunk extension":
            #"\r\n[0-9A-Fa-f]+;(?!([-!#$%&'*+.^_`|~0-9A-Za-z;= \t]|"([^"\\\r]|\\[^\r])*")*\r\n)"#,
    ]

    /// What only h11 refuses: its complaint, and a pattern in the message.
    private static let laxer = [
        "Host is ignored": ("Host: header", "^"),
        "empty lines first": (
            "no (request|response) line|illegal (request|status) line", #"^[\r\n]"#
        ),
        "several spaces": ("illegal request line", #"^[^\r]*  "#),
        "no version": ("illegal request line", #"^[^ ]+ [^ ]+\r\n"#),
        "other codings": (
            "Transfer-Encoding",
            #"(?i)\ntransfer-encoding:([^\r]*,|[\s\S]*\ntransfer-encoding:)[ \t]*chunked"#
        ),
        "space before an extension": ("illegal chunk header", #"\r\n[0-9A-Fa-f]+[ \t]+;"#),
        "101 without an offer": ("_SWITCH_UPGRADE", #"^HTTP/\d\.\d 101"#),
    ]

    @Test("requests are understood as h11 understands them")
    func requests() throws { try compare(.requests, samples: Self.requests) }

    @Test("responses are understood as h11 understands them")
    func responses() throws { try compare(.responses, samples: Self.responses) }

    private func compare(_ kind: HTTPParser.Kind, samples texts: [String]) throws {
        let samples = texts.map { Array($0.utf8) }
        var inputs: [(seed: UInt64, bytes: [UInt8], partSize: Int)] = []
        FuzzRounds(20_000, environment: ProcessInfo.processInfo.environment).run { mutator in
            let bytes = damaged(samples, &mutator) + mutator.random.pick(samples)
            inputs.append((mutator.seed, bytes, mutator.random.number(in: 1...9)))
        }
        let verdicts = try H11.understand(inputs.map(\.bytes), kind)
        try #require(verdicts.count == inputs.count)
        var agreed = 0
        for (input, theirs) in zip(inputs, verdicts) {
            let ours = ParsedMessage(input.bytes, kind)?.summary
            let cut = ParsedMessage(input.bytes, kind, partSize: input.partSize)?.summary
            if ours == theirs { agreed += 1 }
            let isSound = ours == cut && (ours == theirs || isExplained(input.bytes, ours, theirs))
            try #require(
                isSound,
                """
                \(latin1(input.bytes).debugDescription)
                ours: \(ours ?? "refused")
                cut:  \(cut ?? "refused")
                h11:  \(theirs)
                \(FuzzRounds.reproduction(input.seed))
                """)
        }
        #expect(agreed >= inputs.count / 10, "too few inputs are valid to show anything")
        print("summary: HTTP \(kind): \(inputs.count) compared with h11, \(agreed) valid for both")
    }

    /// Random bytes rarely hit the grammar, so most rounds put one of its own pieces somewhere.
    private func damaged(_ samples: [[UInt8]], _ mutator: inout ByteMutator) -> [UInt8] {
        var bytes = mutator.random.pick(samples)
        guard mutator.random.chance(600) else {
            mutator.mutate(&bytes, others: samples)
            return bytes
        }
        let piece = mutator.random.pick([
            "", " ", "\t", "\r", "\n", "\r\n", ":", ";", ",", "\"", "+", "-", "0", "1", "f",
            "\r\nContent-Length: 1", "\r\nTransfer-Encoding: chunked", "ffffffffffffffff",
        ])
        let place = mutator.random.below(bytes.count)
        bytes.replaceSubrange(place..<(place + mutator.random.below(2)), with: piece.utf8)
        return bytes
    }

    private func isExplained(_ bytes: [UInt8], _ ours: String?, _ theirs: String) -> Bool {
        switch (ours, theirs.hasPrefix("refused")) {
        case (nil, true): return true
        case (_?, false): return false
        case (_?, true):
            return Self.laxer.values.contains { has($0, theirs) && has($1, latin1(bytes)) }
        case (nil, false):
            guard let rest = theirs.split(separator: "=").last.flatMap({ Int($0) }) else {
                return false
            }
            let message = latin1(bytes.dropLast(rest))
            return Self.stricter.values.contains { has($0, message) }
        }
    }

    private func has(_ pattern: String, _ text: String) -> Bool {
        let whole = NSRange(location: 0, length: text.utf16.count)
        return (try? NSRegularExpression(pattern: pattern))?.firstMatch(in: text, range: whole)
            != nil
    }

    private func latin1(_ bytes: some Sequence<UInt8>) -> String {
        String(decoding: bytes.map(UInt16.init), as: UTF16.self)
    }
}

private enum H11 {
    static let isInstalled = (try? python(["-c", "import h11"])) != nil

    /// One line for each input: its summary, or `refused` and why.
    static func understand(_ inputs: [[UInt8]], _ kind: HTTPParser.Kind) throws -> [String] {
        let file = FileManager.default.temporaryDirectory.appending(path: "kraft-h11-\(UUID())")
        try Data(inputs.map { hex($0) + "\n" }.joined().utf8).write(to: file)
        defer { try? FileManager.default.removeItem(at: file) }
        let oracle = URL(filePath: #filePath).deletingLastPathComponent().appending(
            path: "h11_oracle.py")
        return try python([oracle.path, "\(kind)", file.path]).split(separator: 0x0A)
            .map { String(decoding: $0, as: UTF8.self) }
    }

    /// Runs the system's Python, because others don't see Debian's packages.
    private static func python(_ arguments: [String]) throws -> [UInt8] {
        let (process, pipe) = (Process(), Pipe())
        process.executableURL = URL(filePath: "/usr/bin/python3")
        process.arguments = arguments
        process.standardOutput = pipe
        try process.run()
        let output = try pipe.fileHandleForReading.readToEnd() ?? Data()
        process.waitUntilExit()
        guard process.terminationStatus == 0 else { throw CocoaError(.executableLoad) }
        return Array(output)
    }
}

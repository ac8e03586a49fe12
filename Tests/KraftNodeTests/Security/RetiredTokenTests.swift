import Foundation
import KraftHarness
import KraftMultiRaft
import Testing

@testable import KraftTokens

@Suite(.hangLimit) struct RetiredTokenTests {
    private let old = "0123456789abcdef0123456789abcdef"
    private let kept = "q83vEjRWeJq83vEjRWeJ+g=="

    private func tokens(_ file: AdminTokenFile) -> [String] {
        file.tokens.map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func `comments, spaces, a byte order mark and CRLF are no part of a token`() {
        for text in [
            "# \(old)\n\(kept)\n", "#\(old)\n\(kept)", "\u{FEFF}#\(old)\r\n\(kept)\r\n",
            "\u{FEFF}\(kept) # für \(old)\n", "\n \t# \(old)\r  \(kept)\t\n\n",
        ] {
            let file = AdminTokenFile(Array(text.utf8))
            #expect(tokens(file) == [kept] && file.fault == nil, "\(text.debugDescription)")
        }
    }

    @Test func `a faulty line is named, not quoted, and gives no token`() {
        for (line, words) in [
            ("// \(old)", "one token"), ("\(old) retired", "one token"),
            (String(old.prefix(15)), "openssl rand"),
        ] {
            let file = AdminTokenFile(Array("\(kept)\r\n\r\n\(line)\r\n".utf8))
            let fault = file.fault ?? ""
            #expect(tokens(file) == [kept] && fault.hasPrefix("line 3") && fault.contains(words))
            #expect(!fault.contains(old.prefix(15)))
        }
        let wide = AdminTokenFile([0xFF, 0xFE] + "\(old)\r\n".utf8.flatMap { [$0, 0] })
        #expect(wide.tokens.isEmpty && wide.fault?.contains("UTF-8") == true)
        #expect(AdminTokenFile(Array("# \(old)".utf8)).fault?.contains("no token") == true)
    }

    @Test func `a token ends when it leaves the file, whatever else is wrong`() async throws {
        let remains = try Remains("kraft-admin-tokens")
        defer { remains.end() }
        let (damaged, deleted) = (remains.folder + "/damaged", remains.folder + "/deleted")
        func write(_ text: String, to path: String) throws {
            try text.write(toFile: path, atomically: true, encoding: .utf8)
        }
        try write("short", to: damaged)
        #expect(throws: KraftError.self) { try AccessTokens(adminTokenFile: damaged) }
        for path in [damaged, deleted] { try write("\(old)\n\(kept)\n", to: path) }
        let logger = LogLines().logger
        let first = try AccessTokens(adminTokenFile: damaged, logger: logger)
        let second = try AccessTokens(adminTokenFile: deleted, logger: logger)
        let identity = try #require(first.identity(of: kept))

        try write("\(kept)\nshort\n", to: damaged)
        try FileManager.default.removeItem(atPath: deleted)
        try await waitFor("the end of the token") {
            first.identity(of: old) == nil && second.identity(of: old) == nil
        }
        #expect(first.identity(of: kept) === identity && first.identity(of: "short") == nil)
        #expect(first.admins.fault?.contains("line 2") == true)
        await #expect(throws: KraftError.self) { try await second.create("app", role: .read) }

        try write("\(old)\n\(kept)\n", to: deleted)
        try await waitFor("the mended file") { second.identity(of: kept) != nil }
        #expect(second.admins.fault == nil)
    }

    @Test func `expired tokens make room before the oldest tombstones do`() {
        func token(_ id: String, expiry: UInt64?, bytes: Int) -> StoredToken {
            StoredToken(
                description: TokenDescription(
                    id: id, name: id, role: .read, prefixes: [String(repeating: "p", count: bytes)],
                    expiresUnixMilliseconds: expiry), salt: [], hash: [])
        }
        let some = [
            StoredToken(tombstoneOf: "later", unixSeconds: 2),
            StoredToken(tombstoneOf: "earlier", unixSeconds: 1),
            token("expired", expiry: 5_000, bytes: 1 << 20),
        ]
        func surplus(withValidMiB size: Int) -> [String] {
            TokenList.surplus(
                of: some + [token("valid", expiry: nil, bytes: size << 20)], now: 9_000)
        }
        #expect(surplus(withValidMiB: 2).isEmpty)
        #expect(surplus(withValidMiB: 3) == ["expired"])
        #expect(surplus(withValidMiB: 4) == ["expired", "revoked-earlier", "revoked-later"])
    }
}

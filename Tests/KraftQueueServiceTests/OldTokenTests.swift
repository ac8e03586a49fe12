import Foundation
import KraftMultiRaft
import Testing

@testable import KraftTokens

/// Tokens of format 4 have no key for the signatures of SQS clients.
@Suite struct OldTokenTests {
    private static let id = "afba9bb38386d2cb1c66"
    /// The SHA-256 of "AWS4" and the secret that the token's holder was given.
    private static let key = bytes("a3QZzrC981pRTZ8j7llCtu8THY1JaIn+YQKAOqX+t1g=")

    private static func bytes(_ base64: String) -> [UInt8] {
        Array(Data(base64Encoded: base64, options: .ignoreUnknownCharacters) ?? Data())
    }

    /// Three tokens, as release 0.4.0 stored them.
    private func stored() throws -> TokenList.Contents {
        let bytes = Self.bytes(
            """
            v2ZkaWdlc3Qb/goY7pt+VDdmdG9rZW5zn79rZGVzY3JpcHRpb26/YmlkdDBhMDkxNDk0Y2QwNmM3ZTE4NTBj
            ZG5hbWVncmV2b2tlZGRyb2xlZWFkbWlu/2RzYWx0WCDf3N9LwTYPDD6tW0a4q1lV3SIREMdZPlpwWHcgXUXe
            3mRoYXNoWCBjZHOfAvrLBVW5PnG3WFpcNeqgMrGZln8SwQ8S09Te5f+/Ar8DdGFmYmE5YmIzODM4NmQyY2Ix
            YzY2BGZzaG9wIDAFZHJlYWRocHJlZml4ZXOfZGtleS3//wZYIMF4e8bVM/rS/cAvbkNXtVfvYkQl2vO+/z9U
            ueocymCKB1gg6D6kkTbEv75wA1unGKmfayA3U1zQqK+9smw5Rm1n66f/vwK/A3RkMzU5ZTllZWJhNDJmODU1
            YzIwOARmc2hvcCAxBWRyZWFkCJ9ka2V5Lf93ZXhwaXJlc1VuaXhNaWxsaXNlY29uZHMbAAAEgPkPa8b/Blgg
            JPf3wtH9jDeJbohREB6AJzNqV/jL8zOdeSSeLjPHv2EHWCDJt2W5gMCDTU6VFPmqaZawzqEnFF/P1ecOLA0d
            Ttp2u////w==
            """)
        return try #require(ByteReader.value(TokenList.Contents.self, of: bytes, as: .reply))
    }

    @Test func `an old token's signing key is derived from the admin token`() throws {
        let file = FileManager.default.temporaryDirectory
            .appendingPathComponent("kraft-admin-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(at: file) }
        try Data("the-admin-token-of-the-stored-cluster".utf8).write(to: file)
        let tokens = try AccessTokens(adminTokenFile: file.path)
        tokens.known.replace(by: try stored())
        #expect(tokens.signingKey(of: Self.id) == Self.key)
    }

    @Test func `an old token lacks its signing key until the list is given one`() throws {
        var list = TokenList()
        for token in try stored().tokens { list.records[token.description.id] = token }
        let known = KnownTokens()
        known.replace(by: try #require(list.answer(TokenList.Query())))
        #expect(known.idsWithoutSigningKey.count == 3)

        for key in [Self.key, [1]] {
            let keys = [Self.id, "removed"].map { TokenList.SigningKey(id: $0, key: key) }
            _ = list.apply(.addSigningKeys(keys), at: ApplyContext(index: LogIndex(1)))
        }
        known.replace(by: try #require(list.answer(TokenList.Query())))
        #expect(known.find(Self.id)?.stored.signingKey == Self.key)
        #expect(known.idsWithoutSigningKey.count == 2 && known.find("removed") == nil)
    }
}

import KraftKeyspaces
import Testing

@Suite struct AnswerReasonTests {
    private static let lockedText = "a transaction has locked the key for too long"

    /// The error that the receiver of these bytes throws.
    private func received(_ answer: some BinaryCodable) throws -> KraftError {
        let bytes = try #require(ByteWriter.bytes(of: answer))
        let answer = try #require(ByteReader.value(KeyspaceAnswer.self, of: bytes, as: .reply))
        return try #require(throws: KraftError.self) { try answer.get(nil) }
    }

    @Test func `a reason arrives under its fixed name, whatever the message says`() throws {
        let reasons: [String: KraftError.Reason] = [
            "lockedForTooLong": .lockedForTooLong, "forgottenSequence": .forgottenSequence,
            "replicaCannotServe": .replicaCannotServe, "foreignKeys": .foreignKeys,
            "unknownRequest": .unknownRequest, "unfounded": .unfounded,
            "groupExists": .groupExists, "planInTheWay": .planInTheWay,
        ]
        for (name, reason) in reasons {
            for message in ["in other words", Self.lockedText] {
                let sent = KraftError(.conflict, message, leader: 2).with(reason: reason)
                let error = try received(KeyspaceAnswer(sent))
                #expect(error == sent && error.reason == reason && sent.sentReason == name)
            }
        }
    }

    @Test func `a reason that this version doesn't know keeps its name`() throws {
        let later = KeyspaceAnswer.failed(
            code: "unavailable", message: Self.lockedText, details: (2, "ofALaterRelease", nil))
        #expect(try received(later).reason?.rawValue == "ofALaterRelease")
    }

    @Test func `another node's shutdown isn't taken for the receiver's own`() throws {
        let closed = KraftError(.unavailable, "the node is not running").with(reason: .closed)
        #expect(try received(KeyspaceAnswer(closed)).reason == nil)
    }
}

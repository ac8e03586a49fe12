import KraftBase
import Testing

@Suite struct ReceivedErrorTests {
    private typealias Sample = (code: KraftError.Code, text: String, reason: KraftError.Reason?)

    /// As the directory sends them.
    private static let samples: [Sample] = [
        (.conflict, "there is a group shop.7 already", .groupExists),
        (.conflict, "plan 12 makes a group shop.7", .planInTheWay),
        (.conflict, "plan 12 works on shop.1: split", .planInTheWay),
        (.conflict, "plan 12 was cancelled", nil),
        (.conflict, "plan 12 has ended already", nil),
        (.badRequest, "there is a group shop.7 already", nil),
    ]

    @Test func `the directory's texts get their reasons`() {
        for (code, text, reason) in Self.samples {
            let error = KraftError(received: code, text)
            #expect(error.reason == reason && error.code == code, "\(text)")
        }
    }

    @Test func `an error keeps its reason by name, whatever its text`() {
        let errors: [KraftError] = [
            .lockedForTooLong(nil), .forgotten(nil), .replicaCannotServe(nil, because: "x"),
            .foreignKeys(nil), .cannotServe,
        ]
        for error in errors {
            let received = KraftError(received: error.code, "x", reason: error.sentReason)
            #expect(received.reason != nil && received.reason == error.reason)
        }
    }

    @Test func `the refusals of released handshakes are recognized, and are still sent`() {
        let released: [(HandshakeRefusal, String)] = [
            (.notMember, "node 7 is not a member"),
            (
                .otherFolder,
                "node 7 has lost its data folder, or has another one; let it leave the cluster with "
                    + "'kraft-node member leave 7 --timeout 10m', then it can join again on an empty folder"
            ),
            (
                .takenID,
                "node 7 is a member with another data folder; let it leave first, with "
                    + "'kraft-node member leave 7 --timeout 10m'"
            ),
            (
                .movedCopy,
                "node 7 runs on an older copy of its data folder at another address, so it is never readmitted"
            ),
        ]
        #expect(released.map(\.0) == HandshakeRefusal.allCases)
        for (refusal, text) in released {
            #expect(refusal.text(about: 7) == text)
            #expect(HandshakeRefusal(received: text, about: 7) == refusal)
            #expect(HandshakeRefusal(received: text, about: 8) == nil)
        }
    }
}

import KraftBase
import Testing

@Suite struct ReceivedErrorTests {
    private typealias Sample = (code: KraftError.Code, text: String, reason: KraftError.Reason?)

    /// As the releases send them.
    private static let samples: [Sample] = [
        (.unavailable, "a transaction has locked the key for too long", .lockedForTooLong),
        (
            .outcomeUnknown, "the sequence is too old to tell whether the command took effect",
            .forgottenSequence
        ),
        (.notFound, "the replica that was asked can't serve this now: x", .replicaCannotServe),
        (.unavailable, "the keys aren't those of the group", .foreignKeys),
        (.notFound, "this node can't serve the request", .unknownRequest),
        (.conflict, "there is a group shop.7 already", .groupExists),
        (.conflict, "plan 12 makes a group shop.7", .planInTheWay),
        (.conflict, "plan 12 works on shop.1: split", .planInTheWay),
        (.conflict, "plan 12 was cancelled", nil),
        (.conflict, "plan 12 has ended already", nil),
        (.badRequest, "there is a group shop.7 already", nil),
    ]

    @Test func `the texts of earlier releases get their reasons, and are still sent`() {
        for (code, text, reason) in Self.samples {
            let error = KraftError(received: code, text)
            #expect(error.reason == reason && error.code == code, "\(text)")
        }
        let sent: [KraftError] = [
            .lockedForTooLong(nil), .forgotten(nil), .replicaCannotServe(nil, because: "x"),
            .foreignKeys(nil), .cannotServe,
        ]
        for (error, sample) in zip(sent, Self.samples) {
            #expect(error == KraftError(sample.code, sample.text) && error.reason == sample.reason)
        }
    }

    @Test func `a stale route that only a routing table vouches for is no proof`() {
        let error = KraftError(received: .staleRoute, "the keys aren't those of the group")
        #expect(error.code == .unavailable)
        #expect(error.with(code: .overloaded).reason == .foreignKeys)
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

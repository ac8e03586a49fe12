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
}

import KraftBase
import KraftVectors
import Testing

@Suite("The limit on the points of a write")
struct VectorBodyTests {
    /// Parses a body in which `#` stands for half of the limit's ids.
    private func refusal(_ operation: VectorOperation, _ body: String) -> KraftError? {
        let ids = Array(String(repeating: "1,", count: 50_000).utf8.dropLast())
        let bytes: [UInt8] = body.utf8.flatMap { $0 == UInt8(ascii: "#") ? ids : [$0] }
        do { _ = try operation.parseRequest(bytes) } catch { return error }
        return nil
    }

    @Test func `all lists count together, and the rest of the body isn't read`() {
        let start = #"{"operations":[{"delete":{"points":[#]}},{"upsert":{"batch":{"ids":[#]}}}"#
        #expect(refusal(.batch, start + "]}") == nil)
        let error = refusal(.batch, start + #",{"delete":{"filter":{"must":[{"has_id":[1"#)
        #expect(error?.code == .tooLarge)
        #expect(error?.message == "body: has over 100000 points; send them in several requests")
    }

    @Test func `lists in payloads and in the filters of reads don't count`() {
        #expect(refusal(.setPayload, #"{"points":[1],"payload":{"a":{"points":[#,#]}}}"#) == nil)
        #expect(refusal(.count, #"{"filter":{"must":[{"has_id":[#,#,1]}]}}"#) == nil)
    }
}

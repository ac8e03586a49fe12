import KraftKeyValue
import KraftMultiRaft
import Testing

@testable import KraftKeyValueService
@testable import KraftServer

@Suite("Transactions: values of the node")
struct TransactionValueTests {
    /// The status of the fault; 200 if there is none.
    private func status(_ body: String) -> Int {
        do throws(HTTPFault) {
            _ = try TransactionBody(Array(body.utf8), QueryParameters())
            return 200
        } catch {
            return error.status
        }
    }

    @Test(
        "an increment may be any signed 64-bit number",
        arguments: [-5, 1 << 53, (1 << 53) + 1, -(1 << 53) - 1, .min, .max] as [Int64])
    func increments(by: Int64) throws {
        let body = #"{"writes": [{"increment": {"key": "a", "by": \#(by)}}]}"#
        let key = try #require(KeyValueStore.Key("a"))
        var expected = Transaction()
        expected.add(.increment(key, by: by))
        let found = try TransactionBody(Array(body.utf8), QueryParameters()).transaction
        #expect(found == expected)
    }

    @Test(
        "an increment that isn't one is refused",
        arguments: [
            "9223372036854775808", "-1e300", "0.5", "9007199254740993.5", "null", #""1""#,
            // JSONDecoder can't read it as an integer, and ends the process if it is asked to.
            "0.\(String(repeating: "0", count: 200))1e217",
        ])
    func badIncrements(by: String) {
        #expect(status(#"{"writes": [{"increment": {"key": "a", "by": \#(by)}}]}"#) == 400)
    }

    @Test("a body with far too many values is refused before it is read")
    func manyValues() {
        let long = String(repeating: #",{[\""#, count: 10_000)
        let write = #"{"put": {"key": "a", "value": "\#(long)"}}"#
        #expect(status(#"{"writes": [\#(write), \#(write)]}"#) == 200)
        let small = #"{"increment": {"key": "a", "by": 2}}"#
        let most = Array(repeating: small, count: 1_024).joined(separator: ",")
        #expect(status(#"{"writes": [\#(most)]}"#) == 200)
        #expect(status(#"{"writes": [0, 0]}"#) == 400)
        let zeros = String(repeating: "0,", count: 20_000)
        #expect(status(#"{"writes": [\#(zeros)0]}"#) == 413)
        #expect(status("{\u{0}}") == 400)
    }

    @Test("the answer names the transaction with 16 hex digits")
    func name() throws {
        let text = #"{"writes": [{"delete": {"key": "a"}}]}"#
        let answer = try TransactionBody(Array(text.utf8), QueryParameters())
            .answer(.committed(replies: []), id: 0x0123_4567_89AB_CDEF)
        #expect(answer.body == Array(#"{"txn":"0123456789abcdef","committed":true}"#.utf8))
    }

    @Test("a conflict that isn't about the values says so")
    func otherConflicts() throws {
        let text = #"{"writes": [{"delete": {"key": "a"}}]}"#
        let body = try TransactionBody(Array(text.utf8), QueryParameters())
        func reason(_ failure: KraftError) -> HTTPFault.Reason? {
            do throws(HTTPFault) {
                _ = try body.answer(.failed(failure), id: 1)
                return nil
            } catch {
                return error.reason
            }
        }
        #expect(reason(TransactionCoordinator.spent) == .locked)
        #expect(reason(KraftError(.sessionExpired, "m")) == .sessionExpired)
        #expect(reason(KraftError(.conflict, "m")) == .divided)
        #expect(reason(KraftError(.unavailable, "m")) == nil)
    }
}

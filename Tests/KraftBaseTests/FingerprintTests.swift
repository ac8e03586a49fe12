import KraftBase
import Testing

@Suite("The fingerprint by which a session recognizes a repetition")
struct FingerprintTests {
    private struct Order: Codable, BinaryCodable {
        var counts: [String: Int] = [:]
        var note: String = ""
    }

    /// Writes its dictionary in an order that the test chooses, as hash tables do by chance.
    private struct Unsorted: BinaryCodable {
        nonisolated(unsafe) static var isReversed: Bool = false
        var counts: [String: Int]

        init(_ counts: [String: Int]) { self.counts = counts }
        init(from reader: inout ByteReader) throws(ByteReader.Malformed) { throw .init() }

        func encode(into writer: inout ByteWriter) {
            for (name, count) in counts.sorted(by: { ($0.key < $1.key) != Self.isReversed }) {
                name.encode(into: &writer)
                count.encode(into: &writer)
            }
        }
    }

    private func fingerprint(_ command: some BinaryCodable) -> Fingerprint {
        var fingerprint = Fingerprint()
        fingerprint.add(command: command)
        return fingerprint
    }

    @Test func `a dictionary counts without its order, however it is encoded`() {
        let counts: [String: Int] = ["a": 1, "b": 2, "c": 3, "d": 4]
        var rebuilt = [String: Int](minimumCapacity: 1_000)
        rebuilt.merge(counts) { $1 }
        let swapped: [String: Int] = ["a": 2, "b": 1, "c": 3, "d": 4]
        #expect(fingerprint(Order(counts: counts)) == fingerprint(Order(counts: rebuilt)))
        #expect(fingerprint(Order(counts: counts)) != fingerprint(Order(counts: swapped)))
        let first: Fingerprint = fingerprint(Unsorted(counts))
        Unsorted.isReversed = true
        #expect(fingerprint(Unsorted(rebuilt)) == first && fingerprint(Unsorted(swapped)) != first)
    }

    @Test func `JSON counts without the order of its members`() {
        let first: Fingerprint = fingerprint(Order(note: #"{"from":"a","to":{"b":1,"c":2}}"#))
        #expect(fingerprint(Order(note: #"{"to":{"c":2,"b":1},"from":"a"}"#)) == first)
        #expect(fingerprint(Order(note: #"{"from":"a","to":{"b":2,"c":1}}"#)) != first)
    }

    @Test func `the order of an array counts`() {
        #expect(fingerprint([1, 2]) != fingerprint([2, 1]))
    }
}

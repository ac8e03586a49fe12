import CKraftVectors
import KraftBodies
import KraftSeeds
import Testing

extension SeededRandom {
    /// From -1 to 1.
    mutating func vector(_ size: Int) -> [Float] {
        (0..<size).map { _ in Float(below(2_001) - 1_000) / 1_000 }
    }
}

@Suite struct KernelTests {
    @Test(arguments: [1, 7, 32, 33, 100, 384])
    func `each kernel agrees with plain arithmetic, and codes are as near as they say`(size: Int) {
        var random = SeededRandom(seed: 1, stream: 0)
        let vectors = [
            random.vector(size), random.vector(size), Array(repeating: -1, count: size),
            Array(repeating: 0, count: size),
        ]
        let rowSize = 16 + (size + 31) / 32 * 32
        for kernels in [kraft_choose_kernels(true), kraft_choose_kernels(false)] {
            for measure in [kraft_measure.dot, .squares, .absolutes] {
                func plain(_ a: [Float], _ b: [Float]) -> Float {
                    zip(a, b).map {
                        measure == .dot
                            ? -$0 * $1 : measure == .squares ? ($0 - $1) * ($0 - $1) : abs($0 - $1)
                    }.reduce(0, +)
                }
                let rows = vectors.map { vector in
                    var row = [UInt8](repeating: 0, count: rowSize)
                    kernels.encode(measure, vector, vectors[3], size, &row)
                    return row
                }
                let heads = rows.map { $0.withUnsafeBytes { $0.load(as: kraft_row.self) } }
                let decoded = zip(rows, heads).map { row, head in
                    row[16..<16 + size].map { Float(Int8(bitPattern: $0)) * head.scale }
                }
                for (place, vector) in vectors.enumerated() {
                    var rough = [Float](repeating: 0, count: 4)
                    kernels.row_distances(
                        measure, rows[place], Array(rows.joined()), rowSize, [0, 1, 2, 3], 4, &rough
                    )
                    for other in vectors.indices {
                        #expect(
                            abs(
                                kernels.distance(measure, vector, vectors[other], size)
                                    - plain(vector, vectors[other])) < 0.01)
                        #expect(abs(rough[other] - plain(decoded[place], decoded[other])) < 0.01)
                    }
                    guard measure != .dot else { continue }
                    let error = plain(vector, decoded[place])
                    #expect(
                        abs(heads[place].error - (measure == .squares ? error.squareRoot() : error))
                            < 0.0001)
                    #expect(zip(vector, decoded[place]).allSatisfy { abs($0 - $1) < 0.004 })
                }
            }
        }
    }

    @Test func `vectors in JSON are read to the last bit, and payloads keep their numbers`() throws
    {
        var random = SeededRandom(seed: 2, stream: 0)
        let floats = (0..<5_000).map { _ in
            Float(bitPattern: UInt32(truncatingIfNeeded: random.next()))
        }.filter(\.isFinite)
        func read(_ text: String) throws -> JSON {
            try JSON(parsing: Array(text.utf8), floats: (["vector"], ["payload"]))
        }
        for list in [JSON.floats(floats), .array(floats.map { .number(Double($0)) })] {
            #expect(try read(#"{"vector":\#(list.text)}"#)["vector"] == .floats(floats))
        }
        #expect(
            try read(#"{"payload":{"vector":[16777217]}}"#) == ["payload": ["vector": [16_777_217]]]
        )
        #expect(
            try read(#"{"vector":[ 1E+2 , -0.5,NaN,1e999 ]}"#).text
                == #"{"vector":[100.0,-0.5,null,null]}"#)
        for bad in ["[1.]", "[.5]", "[1e]", "[-]", "[1 2]", "[1"] {
            #expect(throws: (any Error).self) { try read(#"{"vector":\#(bad)}"#) }
        }
    }
}

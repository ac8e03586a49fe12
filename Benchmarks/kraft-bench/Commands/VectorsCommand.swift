import ArgumentParser
import Foundation
import KraftBodies
import KraftMultiRaft
import KraftVectorMachine

/// Kraft's part of `make bench-peers ONLY=vectors`.
struct VectorsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "vectors", abstract: "Searches one shard in this process, on one thread.",
        discussion: """
            Builds the graph, and prints a line of JSON. Then it reads lines with an effort (0 for exact, -1 for the usual one) and a \
            number of queries, and answers each with the time, the ids and the distances.
            """)

    @Argument(help: "A file of little-endian floats: the points.") var points: String
    @Argument(help: "The same for the queries.") var queries: String
    @Option(help: "How many numbers each vector has.") var size: Int
    @Option(help: "Cosine, Dot, Euclid or Manhattan.") var distance: String
    @Flag(help: "Each vector is sparse: pairs of an index and a value, filled up with zeros.")
    var sparse: Bool = false

    func run() throws {
        guard let distance = VectorDistance(rawValue: distance), size > 0 else {
            throw ValidationError("no such distance or size")
        }
        let (queries, before) = (try Array(vectors(in: queries)), try VectorsCommand.residentBytes)
        var shard = VectorShard(sparse ? [] : [VectorSpec("", size: size, distance)])
        for (id, vector) in try vectors(in: points).enumerated() {
            var vectors: PointVectors = PointVectors()
            if sparse {
                vectors.sparse[0] = VectorsCommand.pairs(in: vector)
            } else {
                vectors.dense[0] = vector
            }
            let point: StoredPoint = StoredPoint(vectors)
            _ = shard.apply(
                PointCommand(.put, PointID(UInt64(id)).bytes, point),
                at: ApplyContext(index: LogIndex(1)))
        }
        let building = ContinuousClock().measure {
            while shard.tendCache(file: CacheFile(read: { nil }, write: { $0 { _ in } })) == .zero {
            }
        }
        try say([
            "seconds": .number(building / .seconds(1)),
            "bytes": .integer(Int64(VectorsCommand.residentBytes - before)),
        ])
        while let numbers = readLine()?.split(separator: " ").compactMap({ Int($0) }),
            numbers.count == 2
        {
            var (query, answers) = (ShardQuery(.search), [ShardAnswer]())
            (query.limit, query.effort, query.adaptsEffort) = (
                10, numbers[0] < 0 ? 64 : numbers[0], numbers[0] < 0
            )
            let time = ContinuousClock().measure {
                for vector in queries.prefix(numbers[1]) {
                    query.vector = vector
                    if sparse { query = weighted(VectorsCommand.pairs(in: vector), in: shard) }
                    answers.append(shard.answer(query))
                }
            }
            let ids = answers.map { JSON.array($0.hits.map { $0.id.json }) }
            try say([
                "seconds": .number(time / .seconds(1)), "ids": .array(ids),
                "distances": .array(answers.map { .floats($0.hits.map(\.distance)) }),
            ])
        }
    }

    private static func pairs(in numbers: [Float]) -> SparseVector {
        let starts: [Int] = stride(from: 0, to: numbers.count - 1, by: 2).prefix {
            numbers[$0 + 1] != 0
        }
        return SparseVector(
            Dictionary(starts.map { (UInt32(numbers[$0]), numbers[$0 + 1]) }, uniquingKeysWith: +))
    }

    /// Asks the shard for the words' frequencies first, as a search with the modifier `idf` does.
    private func weighted(_ vector: SparseVector, in shard: VectorShard) -> ShardQuery {
        var query: ShardQuery = ShardQuery(.frequencies)
        (query.sparse, query.limit) = (vector, 10)
        let answer: ShardAnswer = shard.answer(query)
        query.vector = answer.frequencies.map { log(Float(answer.count + 1) / (Float($0) + 0.5)) }
        query.work = .search
        return query
    }

    private func say(_ json: JSON) throws {
        try FileHandle.standardOutput.write(contentsOf: Data((json.text + "\n").utf8))
    }

    private func vectors(in path: String) throws -> some Sequence<[Float]> {
        // `read(upToCount:)` would leave a hole in the heap beside each vector.
        sequence(state: try FileHandle(forReadingFrom: URL(filePath: path))) { [size] file in
            var vector = [Float](repeating: 0, count: size)
            return read(file.fileDescriptor, &vector, 4 * size) == 4 * size ? vector : nil
        }
    }

    private static var residentBytes: Int {
        get throws {
            let pages = try String(contentsOfFile: "/proc/self/statm", encoding: .utf8).split(
                separator: " ")[1]
            return (Int(pages) ?? 0) * Int(getpagesize())
        }
    }
}

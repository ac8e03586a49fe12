import KraftRouting
import KraftSeeds
import Testing

@testable import KraftMachines

/// The naive model. The tests' keys are ASCII, so strings have the order of their bytes.
private typealias Model = [String: String]

private func records(_ model: Model) -> Records<String> {
    var records = Records<String>()
    for key in model.keys.sorted() { records[key] = model[key] }
    return records
}

private func keys(_ records: some Sequence<(key: [UInt8], value: String)>) -> [String] {
    records.map { String(decoding: $0.key, as: UTF8.self) }
}

private func pieces(_ records: Records<some BinaryCodable>) -> [[UInt8]] {
    var snapshot = records.snapshot()
    var pieces: [[UInt8]] = []
    while true {
        var writer = ByteWriter()
        guard snapshot.writePiece(into: &writer) else { return pieces }
        pieces.append(writer.bytes)
    }
}

private func restored(_ pieces: [[UInt8]]) throws -> Records<String> {
    try pieces.flatMap { $0 }.withUnsafeBytes { bytes in
        var (reader, sizes) = (ByteReader(bytes), pieces.map(\.count)[...])
        var source = SnapshotPieces { try sizes.popFirst().map { try reader.read(count: $0) } }
        return try Records(from: &source)
    }
}

@Suite("Records")
struct RecordsTests {
    @Test func `removeValue returns what it removes, even if that is nil`() {
        var records = Records<Int?>()
        records["a"] = 1
        records["b"] = .some(nil)
        #expect(records.removeValue(forKey: "a") == 1)
        #expect(records.removeValue(forKey: "a") == .none)
        #expect(records.removeValue(forKey: Array("b".utf8)) == .some(nil))
        #expect(records.isEmpty)
    }

    private func check(_ actual: Records<String>, _ model: Model, _ note: Comment) throws {
        let sorted = model.keys.sorted()
        try #require(keys(actual) == sorted, note)
        try #require(actual.map(\.value) == sorted.map { model[$0] }, note)
        let byteCount = model.reduce(0) { $0 + $1.key.utf8.count + 4 + $1.value.utf8.count }
        try #require(actual.size == StateSize(keyCount: model.count, byteCount: byteCount), note)
        try #require(actual.digest == records(model).digest, note)
        let counts: [Int] = actual.table.leaves.map(\.count)
        try #require(counts.allSatisfy { (1...RecordPage.limit).contains($0) }, note)
        try #require(counts.count <= 4 + model.count / 16, note)
    }

    @Test(
        "writes, scans, splits and merges do what a dictionary does",
        arguments: 1...4 as ClosedRange<UInt64>)
    func model(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        func key() -> String { String(random.below(1_500)) }
        var (actual, model) = (Records<String>(), Model())
        for round in 0..<24 {
            let note: Comment = "seed \(seed), round \(round)"
            let (copy, copied) = (actual, model)
            // It grows and shrinks in turn.
            for _ in 0..<400 {
                let key = key()
                try #require(actual[key] == model[key], note)
                let isPut = random.chance(round % 12 < 5 ? 900 : 50)
                model[key] = isPut ? String(random.below(1_000)) : nil
                actual[key] = model[key]
            }
            let (start, end, prefix) = (key(), key(), String(key().prefix(2)))
            let sorted = model.keys.sorted()
            #expect(
                keys(actual[from: start].reversed()) == sorted.filter { $0 >= start }.reversed())
            #expect(
                keys(actual[from: start, before: end]) == sorted.filter { $0 >= start && $0 < end })
            #expect(keys(actual[prefix: prefix]) == sorted.filter { $0.hasPrefix(prefix) })

            let count = random.number(in: 0...5)
            let few = Set((0..<count).map { _ in key() }).sorted().map(\.keyBytes)
            let hashes = (0..<count).map { _ in random.next() }.sorted().map(KeyPart.position)
            let part = try #require(
                [
                    KeyPart(.key, borders: few), KeyPart(.slots(3), borders: hashes),
                    KeyPart(only: few),
                ][round % 3])
            let taken = round % 6 == 2 ? actual.split(off: few) : actual.split(off: part)
            try check(taken, model.filter { part.contains($0.key.keyBytes) }, note)
            try check(actual, model.filter { !part.contains($0.key.keyBytes) }, note)
            actual.absorb(taken)
            try check(actual, model, note)
            if round % 4 == 0 { try check(try restored(pieces(copy)), copied, note) }
        }
    }

    @Test("a tree of three levels grows and shrinks, and its copies stay as they were")
    func deepTree() throws {
        var random = SeededRandom(seed: 1)
        // Keys share prefixes of several lengths, and the values are long enough to be on the heap.
        func key(_ number: Int) -> String {
            String(repeating: "k", count: number % 3 * 9) + String(number * 7_919 % 6_000)
        }
        var (actual, model, heights) = (Records<String>(), Model(), Set<Int>())
        for round in 0..<8 {
            let (copy, copied) = (actual, model)
            let written: [String] = (0..<1_500).map { key(round * 1_500 + $0) }
            for key in written {
                model[key] = round < 4 ? "a value on the heap \(random.below(1_000))" : nil
                actual[key] = model[key]
            }
            heights.insert(actual.table.height)
            let part = try #require(
                KeyPart(.key, from: "3".keyBytes, to: key(round * 3 + 2).keyBytes))
            let taken = actual.split(off: part)
            #expect(taken.count == model.keys.count { part.contains($0.keyBytes) })
            actual.absorb(taken)
            try check(actual, model, "round \(round)")
            #expect(keys(copy.reversed()) == copied.keys.sorted(by: >))
            #expect(actual.changes(since: copy).map(\.key) == written.sorted().map(\.keyBytes))
        }
        #expect(heights.contains(2) && actual.isEmpty)
    }

    @Test("threads read and change their copies while the original is written")
    func concurrentCopies() async {
        var original = Records<Int>()
        await withTaskGroup(of: Void.self) { group in
            for round in 1...20 {
                for number in 0..<300 { original[String(number), default: 0] += 1 }
                for _ in 1...2 {
                    group.addTask { [original] in
                        var own = original
                        own["7"] = nil
                        #expect((0..<300).allSatisfy { original[String($0)] == round })
                    }
                }
            }
        }
    }

    @Test("the digest tells keys, values and their borders apart, and never changes")
    func digest() {
        let models: [Model] = [
            [:], ["": ""], ["a": ""], ["": "a"], ["a": "1", "b": "2"], ["a": "2", "b": "1"],
        ]
        #expect(Set(models.map { records($0).digest }).count == models.count)
        #expect(records(["ada": "5"]).digest == 11_695_926_408_936_034_965)
        #expect(
            pieces(records(["a": "b"]))
                == [[1, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 97, 5, 0, 0, 0, 1, 0, 0, 0, 98]])
    }

    @Test("a value may be larger than a piece, nil itself, or under a key that is no border")
    func extremes() throws {
        let model = ["a": "1", "b": String(repeating: "x", count: 3 << 19), "c": "3"]
        let all = pieces(records(model))
        #expect(all.allSatisfy { $0.count <= 1 << 20 })
        try check(try restored(all), model, "large")

        var optional = Records<Int?>()
        optional["a", default: 1] = nil
        optional[[0xFF, 0xFF] as [UInt8], default: 1] = 2
        #expect(optional.count == 2 && optional[prefix: [0xFF] as [UInt8]].map(\.value) == [2])

        let long = records(["a": "", String(repeating: "b", count: 5_000): ""])
        let middle = try #require(long.middle(of: KeyPart(allOf: .key)))
        #expect(KeyPart(.key, from: middle) != nil)
        #expect(records(["{a}1": "", "{a}2": ""]).middle(of: KeyPart(allOf: .hash)) == nil)
    }

    @Test(
        "the median and the borders divide by size",
        arguments: [KeyPart.Placement.key, .hash, .slots(5)])
    func dividing(placement: KeyPart.Placement) throws {
        var all = Records<String>()
        for number in 10_000..<19_000 {
            all[String(number)] = String(repeating: "x", count: number < 11_000 ? 100 : 1)
        }
        let (part, total) = (KeyPart(allOf: placement), all.size.byteCount)
        func byteCount(from start: [UInt8], to end: [UInt8]? = nil) throws -> Int {
            var copy = all
            return copy.split(off: try #require(KeyPart(placement, from: start, to: end))).size
                .byteCount
        }
        let upper = try byteCount(from: try #require(all.middle(of: part)))
        #expect(abs(upper - total / 2) < total / 20)
        let borders = all.borders(in: part, every: total * 3 / 10)
        try #require(borders.count == 3)
        #expect(abs(try byteCount(from: borders[0], to: borders[1]) - total * 3 / 10) < total / 20)
        #expect(all.borders(in: part, every: 2 * total).isEmpty)
    }

    @Test("a snapshot may be cut anywhere, and a damaged one is refused or read exactly")
    func fuzzedSnapshots() throws {
        let model = Model(uniqueKeysWithValues: (0..<12).map { ("k\($0)", "v\($0 * $0)") })
        let bytes = pieces(records(model)).flatMap { $0 }
        try check(try restored(bytes.map { [$0] }), model, "byte by byte")
        var readCount = 0
        for seed in 1...2_000 as ClosedRange<UInt64> {
            var (mutator, damaged) = (ByteMutator(seed: seed), bytes)
            mutator.mutate(&damaged)
            guard let read = try? restored([damaged]) else { continue }
            readCount += 1
            #expect(pieces(read) == [damaged], "seed \(seed)")
            #expect(read.allSatisfy { read[$0.key] == $0.value }, "seed \(seed)")
        }
        #expect((1..<1_000).contains(readCount))
    }
}

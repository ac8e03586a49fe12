import KraftRouting
import KraftSeeds
import Testing

@testable import KraftMachines

/// The ways in which a program may read a slice.
private enum Walk: CaseIterable {
    case first, last, firstTwo, lastTwo, second, firstEven, lastEven, popLast
    case loopForward, loopBack, bothEnds, count, isEmpty, all, reversed, countOfGroup

    func read(_ slice: Slice<Records<Int>>) -> [Int?] {
        switch self {
        case .first: return [slice.first?.value]
        case .last: return [slice.last?.value]
        case .firstTwo: return slice.prefix(2).map(\.value)
        case .lastTwo: return slice.suffix(2).map(\.value)
        case .second: return [slice.dropFirst().first?.value]
        case .firstEven: return [slice.first { $0.value.isMultiple(of: 2) }?.value]
        case .lastEven: return [slice.last { $0.value.isMultiple(of: 2) }?.value]
        case .popLast:
            var rest = slice
            return [rest.popLast()?.value, rest.popLast()?.value]
        case .loopForward:
            var index = slice.startIndex
            var values: [Int?] = []
            while values.count < 3, index < slice.endIndex {
                values.append(slice[index].value)
                index = slice.index(after: index)
            }
            return values
        case .loopBack:
            var index = slice.endIndex
            var values: [Int?] = []
            while values.count < 3, index > slice.startIndex {
                index = slice.index(before: index)
                values.append(slice[index].value)
            }
            return values
        case .bothEnds: return [slice.first?.value, slice.last?.value]
        case .count: return [slice.last?.value, slice.count]
        case .isEmpty: return [slice.isEmpty ? 1 : 0]
        case .all: return slice.map(\.value)
        case .reversed: return slice.reversed().lazy.filter { _ in true }.map(\.value)
        case .countOfGroup: return [slice.base.count]
        }
    }
}

/// One run of a call on the records that a group owns.
private struct Run {
    var footprint = Footprint()
    let values: [Int?]

    init(_ walk: Walk, of range: KeyInterval, in all: Records<Int>, owning owned: KeyPart) {
        var rest = all
        var records = rest.split(off: owned)
        RecordStorage.makeUnique(&records.storage)
        records.storage.isWatched = true
        var recorded: Footprint?
        values = FootprintRecorder.record(besides: nil, into: &recorded) {
            walk.read(
                range.end.map { records[from: range.start, before: $0] }
                    ?? records[from: range.start])
        }
        footprint = recorded ?? footprint
    }
}

extension KeyRule.Verdict {
    /// Nil for a refusal.
    fileprivate var bindings: [KeyBinding?]? {
        if case .allowed(let binding) = self { [binding] } else { nil }
    }
}

/// How the commands of formats 7 and 8 are judged by the ranges that they walk.
@Suite struct WalkedRangeTests {
    private static func records(_ keys: [String]) -> Records<Int> {
        keys.enumerated().reduce(into: Records()) { $0[$1.element] = $1.offset }
    }

    @Test func `a walk is answered as far as the group has the range, up to its very first record`()
        throws
    {
        let all = Self.records(["s/1", "s/2", "s/3", "s/4"])
        func answered(owning owned: KeyPart?) throws -> [Walk] {
            let owned = try #require(owned)
            return Walk.allCases.filter {
                let run = Run($0, of: KeyInterval(prefix: "s/".keyBytes), in: all, owning: owned)
                return KeyRule(owned: owned, level: .partitions).verdict(
                    on: run.footprint, by: .command(key: "s".keyBytes)
                )
                .bindings
                    != nil
            }
        }
        #expect(try answered(owning: KeyPart(.key, from: "s/4".keyBytes)) == [.last])
        #expect(
            try answered(owning: KeyPart(.key, from: "s/3".keyBytes))
                == [.last, .lastTwo, .lastEven, .popLast])
        #expect(
            try answered(owning: KeyPart(.key, from: [], to: "s/3".keyBytes))
                == [.first, .firstTwo, .second, .firstEven])
        #expect(try answered(owning: KeyPart(.key, from: "s/5".keyBytes)) == [])
    }

    @Test func `format 7 refuses a range that a border parts, however short the walk is`() throws {
        let owned = try #require(KeyPart(.key, from: "s/4".keyBytes))
        let all = Self.records(["s/1", "s/2", "s/3", "s/4"])
        let run = Run(.last, of: KeyInterval(prefix: "s/".keyBytes), in: all, owning: owned)
        let verdict = KeyRule(owned: owned, binding: nil, level: .footprints)
            .verdict(on: run.footprint, by: .command(key: "s".keyBytes))
        #expect(verdict.bindings == nil)
    }

    @Test(arguments: [7, 8])
    func `a write may clean up a range of other groups from format 8 on`(format: Int) {
        typealias Held = TransactionalMachine<Seats>
        var held = Held(Seats())
        let calls: [Seats.Call] = [
            .init("a", .clear(prefix: "trash/"), .set("a", 1)),
            .init("a", .sum(prefix: "seat/a/"), .set("a", 2)),
        ]
        let endings = held.run(
            entries: calls.map(Held.encoding), owning: KeyPart(.key, from: [], to: "m".keyBytes),
            noting: ChangeLog(), format: format)
        #expect(endings.map { $0 == .applied } == [format == 8, false])
    }

    @Test func `format 8 refuses only what format 7 does, and format 9 every wrong answer`() throws
    {
        let keys = ["s", "t"].flatMap { name in [name] + (1...5).map { "\(name)/\($0)" } }
        var random = SeededRandom(seed: 109)
        var (newlyAnswered, refused, wrong) = (0, 0, 0)
        for draw in 0..<8_000 {
            func key() -> [UInt8] { random.pick(keys).keyBytes }
            let all = Self.records(keys.filter { _ in random.chance(700) })
            let placement: KeyPart.Placement = random.chance(850) ? .key : .hash
            let borders: [[UInt8]] =
                placement == .key
                ? ([""] + keys).filter { _ in random.chance(250) }.map(\.keyBytes)
                : [KeyPart.position(of: random.pick(0, 1 << 63))]
            let owned = try #require(KeyPart(placement, borders: borders))
            let ownKey = key()
            guard owned.contains(ownKey) else { continue }
            let range: KeyInterval = random.pick(
                KeyInterval(prefix: random.pick("s/", "t/", "s", "").keyBytes),
                KeyInterval(start: key(), end: key()), KeyInterval(start: key(), end: nil))
            let walk = random.pick(Walk.allCases)
            var run = Run(walk, of: range, in: all, owning: owned)
            let stores = random.chance(700)
            if stores { ownKey.withUnsafeBytes { run.footprint.note($0, .stored) } }
            if random.chance(200) {
                let use: Footprint.Use = random.pick(.named, .found, .deleted)
                key().withUnsafeBytes { run.footprint.note($0, use) }
            }
            let caller: KeyRule.Caller = .command(key: ownKey)
            let links = KeyLinks("s".keyBytes, random.pick("s/1", "t").keyBytes)
            let binding: KeyBinding? = random.chance(500) ? KeyBinding(links, keys: []) : nil

            let rule = KeyRule(owned: owned, binding: binding, level: .partitions)
            let verdict = rule.verdict(on: run.footprint, by: caller)
            let earlier = KeyRule(owned: owned, binding: binding, level: .footprints)
                .verdict(on: run.footprint, by: caller)
            let forced = KeyRule(owned: owned, partedLinks: binding?.links, level: .partitions)
                .verdict(on: run.footprint, by: caller)
            let comment: Comment = "draw \(draw): \(walk) of \(range) by \(caller) in \(borders)"
            #expect(earlier.bindings == nil || verdict.bindings == earlier.bindings, comment)
            #expect((forced.bindings == nil) == (verdict.bindings == nil), comment)
            guard verdict.bindings != nil else {
                refused += 1
                continue
            }
            if earlier.bindings == nil { newlyAnswered += 1 }
            guard run.values != Run(walk, of: range, in: all, owning: KeyPart(allOf: .key)).values
            else { continue }
            wrong += 1
            #expect(
                KeyRule(owned: owned).verdict(on: run.footprint, by: caller).bindings == nil,
                comment)
            // Only a cleanup turns from a refusal into a partial answer.
            let isElsewhere = KeyPart(.key, from: range.start, to: range.end).map {
                placement == .key && $0.isDisjoint(with: owned)
            }
            #expect(earlier.bindings != nil || stores && isElsewhere == true, comment)
        }
        #expect(min(newlyAnswered, refused, wrong) > 100, "\((newlyAnswered, refused, wrong))")
    }
}

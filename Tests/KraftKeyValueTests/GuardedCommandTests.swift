import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue

@Suite("Commands with a condition on the version")
struct GuardedCommandTests {
    private func bytes(_ command: Store.Command, if condition: VersionCondition) -> [UInt8] {
        var writer = ByteWriter()
        GuardedCommand(command, if: condition).encode(into: &writer)
        return writer.bytes
    }

    /// All conditions on the versions 0 to 2.
    private var conditions: [VersionCondition] {
        (0..<8).flatMap { (bits: UInt64) -> [VersionCondition] in
            let versions = (0..<3 as Range<UInt64>).filter { bits >> $0 & 1 == 1 }
                .map { LogIndex($0) }
            return [.oneOf(versions), .noneOf(versions)]
        }
    }

    @Test func `two conditions together hold if both do, also as an ifVersion`() {
        for first in conditions {
            for second in conditions {
                let both = first.and(second)
                for version in (0...3 as ClosedRange<UInt64>).map({ LogIndex($0) }) {
                    let holds = first.holds(for: version) && second.holds(for: version)
                    #expect(both.holds(for: version) == holds)
                    if let only = both.ifVersion { #expect((only == version) == holds) }
                    if both.isAlwaysTrue { #expect(holds) }
                }
            }
        }
    }

    @Test func `does what its command does, or nothing`() {
        let commands: [Store.Command] = [
            .put("k", value: [1]), .delete("k"), .append("k", value: [1]), .increment("k", by: 2),
        ]
        for actual in [LogIndex.zero, LogIndex(1)] {
            var before = Store()
            if actual != .zero { before.apply(.put("k", value: .init(text: "5")), 1) }
            for command in commands {
                for condition in conditions {
                    var (store, expected) = (before, before)
                    let reply =
                        condition.holds(for: actual)
                        ? expected.apply(command, 7) : .conflict(.version(actual: actual))
                    #expect(store.applyBatch([bytes(command, if: condition)], from: 7) == [reply])
                    #expect(store.digest() == expected.digest())
                }
            }
        }
    }

    @Test func `a key that has expired has no version`() {
        var store = Store()
        store.apply(.put("k", value: [1], expiry: .after(milliseconds: 5)), 1)
        store.time = GroupTime(milliseconds: 5)
        let command = bytes(.append("k", value: [2]), if: .noneOf([.zero]))
        #expect(store.applyBatch([command], from: 2) == [.conflict(.version(actual: .zero))])
    }

    @Test func `only whole commands are decoded`() {
        let whole = bytes(.increment("k"), if: .oneOf([LogIndex(3), LogIndex(4)]))
        func canDecode(_ bytes: [UInt8]) -> Bool { bytes.withUnsafeBytes { Store.canDecode($0) } }
        #expect(canDecode(whole) && !canDecode(whole + [0]))
        for count in 0..<whole.count { #expect(!canDecode(Array(whole[..<count]))) }
        var dice = SeededGenerator(state: 1)
        for _ in 0..<2_000 {
            var changed = whole
            changed[Int.random(in: 0..<whole.count, using: &dice)] = .random(
                in: 0...255, using: &dice)
            var store = Store()
            #expect(store.encodedReplies(to: [changed], from: 1).isEmpty != canDecode(changed))
        }
    }
}

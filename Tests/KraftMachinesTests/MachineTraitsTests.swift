import Testing

@testable import KraftMachines

/// Gives a machine all that it needs besides its traits.
private protocol Idle: CachingStateMachine, Codable, BinaryCodable {}

extension Idle {
    func apply(_ command: Int, at context: ApplyContext) -> Int { command }
    func answer(_ query: Int) -> Int { query }
    func tendCache(file: CacheFile) -> Duration? { nil }
}

private struct CachingValue: Idle {}
private final class CachingObject: Idle {}
private struct CachingOffLoop: Idle {
    static var appliesOffLoop: Bool { true }
}
private final class MigratingObject: Idle {
    static var migrations: [Migration] { [Migration("second")] }
}

private struct Numbers: RecordStateMachine {
    var records = Records<Int>()

    static func key(of command: String) -> String { command }
    func apply(_ command: String, at context: ApplyContext) -> Int { 0 }
    func answer(_ key: String) -> Int? { records[key] }
}

private struct OwnNumbers: RecordStateMachine, BuiltInStateMachine {
    var records = Records<Int>()

    static var hasFeed: Bool { false }
    static func key(of command: String) -> String { command }
    func apply(_ command: String, at context: ApplyContext) -> Int { 0 }
    func answer(_ key: String) -> Int? { records[key] }
}

@Suite struct MachineTraitsTests {
    @Test func `a type has its traits once, and each type has its own`() {
        #expect(Numbers.traits === Numbers.traits)
        #expect(TransactionalMachine<Numbers>.traits.program === Numbers.traits)
        #expect(TransactionalMachine<Numbers>.traits !== TransactionalMachine<Counters>.traits)
    }

    @Test func `what a wrapper can do follows from the program's machine`() {
        let all = [
            TransactionalMachine<Numbers>.traits, TransactionalMachine<OwnNumbers>.traits,
            TransactionalMachine<Counters>.traits, MigratingMachine<MigratingObject>.traits,
        ]
        #expect(all.map(\.isAudited) == [true, false, false, false])
        #expect(all.map(\.hasFeed) == [true, false, false, false])
        #expect(all.map(\.hasViews) == [true, false, false, false])
        #expect(all.map(\.dividesAsCopy) == [true, true, false, false])
        #expect(all.map(\.isObject) == [false, false, false, true])
        #expect(all.map(\.fingerprinting) == [.cheap, .none, .expensive, .expensive])
        #expect(all.map { $0.migrating != nil } == [false, false, false, true])
    }

    @Test func `a machine gets the storage of its kind`() {
        #expect(Numbers.makeStorage() is RecordKeyStorage<Numbers>)
        #expect(Counters.makeStorage() is PlainKeyStorage<Counters>)
    }

    @Test func `a cache that can't be tended well has a fault that says what happens`() {
        #expect(CachingValue.traits.tendsCache && CachingValue.traitFault == nil)
        #expect(Numbers.traitFault == nil)

        #expect(!CachingObject.traits.tendsCache)
        #expect(CachingObject.traitFault?.contains("class, so its tendCache is never") == true)
        #expect(!CachingOffLoop.traits.tendsCache)
        #expect(CachingOffLoop.traitFault?.contains("appliesOffLoop, so its tendCache") == true)
        #expect(MigratingMachine<MigratingObject>.traits.tendsCache)
        #expect(MigratingObject.traitFault?.contains("runs while commands change") == true)
    }
}

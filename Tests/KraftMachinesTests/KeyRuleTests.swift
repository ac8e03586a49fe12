import KraftMachines
import KraftRouting
import KraftSeeds
import Testing

/// Runs scripts that change records in every way that a command can.
private struct Scripts: RecordStateMachine {
    enum Edit: Codable {
        case set(String, Int?)
        case setInCopy(String, Int)
        case takeOut(String)
        case absorb(String, Int)
        case clear, save, goBack, fail
    }

    struct Script: Codable, BinaryCodable {
        var key: String
        var edits: [Edit]
    }

    struct Failure: Error {}

    var records = Records<Int>()

    static func key(of script: Script) -> String { script.key }

    mutating func apply(_ script: Script, at context: ApplyContext) throws -> Bool {
        var saved: Records<Int>?
        for edit in script.edits {
            switch edit {
            case .set(let key, let value): records[key] = value
            case .setInCopy(let key, let value):
                var copy = records
                copy[key] = value
                if value.isMultiple(of: 2) { records = copy }
            case .takeOut(let key): _ = records.split(off: [Array(key.utf8)])
            case .absorb(let key, let value):
                var other = Records<Int>()
                other[key] = value
                records.absorb(other)
            case .clear: records = Records()
            case .save: saved = records
            case .goBack: records = saved ?? records
            case .fail: throw Failure()
            }
        }
        return true
    }

    func answer(_ key: String) -> Int? { records[key] }
}

/// The commands are entries of format 6, which may write any keys of their group and link them.
@Suite struct KeyRuleTests {
    private let owned = KeyPart(.key, from: [], to: Array("m".utf8))

    private func linking(_ commands: [String]...) -> TransactionalMachine<Scripts> {
        var group = TransactionalMachine(Scripts())
        for keys in commands {
            group.run(.init(key: keys[0], edits: keys.dropFirst().map { .set($0, 1) }))
        }
        return group
    }

    @Test func `a command is kept or undone whole, as a copy of the records would have it`() {
        var endings = Set<String>()
        for seed in 1...150 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed, stream: 1)
            var group = TransactionalMachine(Scripts())
            // "x" is a stray record from before the rules, and "c" may be locked.
            group.run(.init(key: "a", edits: ["a", "c", "x"].map { .set($0, 0) }), owning: nil)
            let isLocked = seed.isMultiple(of: 2)
            if isLocked { group.lock("c", for: .init(key: "c", edits: [.set("c", 9)])) }
            var (batched, logs) = (group, (single: ChangeLog(), batched: ChangeLog()))
            var done: [(entry: [UInt8], ending: TransactionalMachine<Scripts>.Ending)] = []
            for _ in 1...8 {
                let edits: [Scripts.Edit] = (0...random.number(in: 0...3)).map { _ in
                    let (key, value) = (
                        random.pick("a", "b", "b", "c", "x"), random.number(in: 0...3) as Int
                    )
                    return random.pick(
                        .set(key, value), .set(key, value), .set(key, nil), .setInCopy(key, value),
                        .takeOut(key), .absorb(key, value), .clear, .save, .goBack, .fail)
                }
                let (script, before) = (Scripts.Script(key: "a", edits: edits), group.machine)
                var model = before
                let hasThrown = (try? model.apply(script, at: ApplyContext(index: .zero))) == nil
                let entry = type(of: group).encoding(script)
                let ending = group.run(entry: entry, owning: owned, noting: logs.single)
                done.append((entry, ending))
                if hasThrown {
                    #expect(ending == .refused("Failure()"), "seed \(seed)")
                } else if let stray = model.records["x"], stray != before.records["x"] {
                    #expect(
                        ending.isRefusal(naming: "\"x\", which another group owns"), "seed \(seed)")
                } else {
                    let meetsLock = isLocked && model.records["c"] != before.records["c"]
                    #expect(ending == (meetsLock ? .locked : .applied), "seed \(seed)")
                }
                #expect(
                    group.machine.digest() == (ending == .applied ? model : before).digest(),
                    "seed \(seed)")
                endings.insert("\(ending)")
            }
            // Another replica gets the same commands in one batch.
            let together = batched.run(
                entries: done.map(\.entry), owning: owned, noting: logs.batched)
            #expect(
                together == done.map(\.ending) && batched.packed() == group.packed(), "seed \(seed)"
            )
            withExtendedLifetime(logs) {
                #expect(Array($0.single.bytes) == Array($0.batched.bytes), "seed \(seed)")
            }
        }
        #expect(endings.count == 4)
    }

    @Test func `entries from before the rules replay as they did, and store nothing of format 6`() {
        var group = TransactionalMachine(Scripts())
        #expect(
            group.run(.init(key: "a", edits: [.set("a", 1), .set("x", 2)]), owning: nil) == .applied
        )
        #expect(group.machine.records["x"] == 2 && group.packed() == group.machine.packed())
    }

    @Test func `a feed sees nothing of a command that was undone`() {
        var (group, log) = (linking(["a", "a"]), ChangeLog())
        for last in [Scripts.Edit.fail, .set("x", 1)] {
            let script = Scripts.Script(
                key: "a", edits: [.set("a", 5), .clear, .set("b", 1), last])
            group.run(entry: type(of: group).encoding(script), owning: owned, noting: log)
        }
        #expect(log.bytes.isEmpty && !log.isIncomplete)
    }

    @Test func `borders may part tenants of any length, but not the keys of one`() {
        var group = linking(["al/ada", "al/sam"], ["customer-12/bob", "customer-12/zoe"])
        let isRestored = group.unpack(group.packed())
        #expect(isRestored)
        for border in ["b", "customer-12", "customer-12/", "customer-120"] {
            #expect(group.keepsLinks(at: border))
        }
        for border in ["al/m", "customer-12/m", "other/x"] {
            #expect(!group.keepsLinks(at: border))
        }
        let named = linking(["acme", "acme/1", "acme/2"])
        #expect(["initech", "acme/", "acme-2"].map(named.keepsLinks) == [true, false, false])
        #expect(!linking(["ada", "sam"]).keepsLinks(at: "m"))
    }

    @Test func `no allowed border parts keys that were written together`() {
        var (random, allowedCount) = (SeededRandom(seed: 1, stream: 2), 0)
        func text() -> String {
            (0...random.number(in: 0...2)).map { _ in random.pick("a", "b", "/", ":", "1") }
                .joined()
        }
        for _ in 1...200 {
            let pairs = (0..<2).map { _ in
                let tenant = text()
                return [tenant + random.pick("", "/", "a"), tenant + text()].sorted()
            }
            var group = linking(pairs[0])
            group.absorb(linking(pairs[1]))
            for border in (0..<20).map({ _ in text() }) + pairs.joined()
            where group.keepsLinks(at: border) {
                #expect(
                    !pairs.contains { $0[0] < border && border <= $0[1] },
                    "\(border) parts \(pairs)")
                allowedCount += 1
            }
        }
        #expect(allowedCount > 500)
    }

    @Test func `a group has no middle while it has links, which format 9 drops`() {
        let all = KeyPart(allOf: .key)
        var group = linking(
            ["acme/1", "acme/1", "acme/2"], ["initech/1", "initech/1", "initech/2"])
        #expect(group.middle(of: all) == nil)
        _ = group.run(entries: [], owning: all, noting: ChangeLog(), format: 9)
        #expect(group.middle(of: all) != nil && group.linkedKeys == nil)
    }

    @Test func `a cleanup and keys with one tag link nothing, but different hashes do`() {
        var group = linking(["a", "a"], ["z", "z"])
        group.run(.init(key: "a", edits: [.clear]))
        group.run(.init(key: "a{1}", edits: [.set("z{1}", 1)]), owning: KeyPart(allOf: .hash))
        #expect(group.linkedKeys == nil && group.machine.records.count == 1)
        group.run(.init(key: "t/a", edits: [.set("t/b", 1)]), owning: KeyPart(allOf: .hash))
        #expect(group.linkedKeys != nil && group.middle(of: KeyPart(allOf: .hash)) == nil)
    }
}

import KraftKeyValue
import KraftMultiRaft
import KraftSeeds
import Testing

@testable import KraftKeyValueService

@Suite final class TransactionBatcherTests {
    private var now: UInt64 = 0
    private var inFlight:
        [(request: TransactionBatcher.Request, then: TransactionBatcher.Completion)] = []
    private var timers: [() -> Void] = []
    private var stalls: [() -> Void] = []
    private var answers: [String] = []
    private var refusesAtOnce = false
    private lazy var batcher = TransactionBatcher(
        now: { [unowned self] in now },
        execute: { [unowned self] in
            if refusesAtOnce {
                $1(.failed(KraftError(.unavailable, "stopped")))
            } else {
                inFlight.append(($0, $1))
            }
        },
        after: { [unowned self] in
            if $0 == TransactionBatcher.stallLimit { stalls.append($1) } else { timers.append($1) }
            return true
        })

    /// The keys of each transaction in flight. A key is one letter.
    private var keys: [String] {
        inFlight.map {
            String(decoding: $0.request.transaction.steps.flatMap(\.key.bytes), as: UTF8.self)
        }
    }

    private func add(_ keys: String, isPipeline: Bool = true) {
        var transaction = Transaction()
        for key in keys.utf8 { transaction.add(.delete(KeyValueStore.Key([key])!)) }
        batcher.add(
            .init(
                transaction: transaction, timeout: .seconds(2), isPipeline: isPipeline,
                mayShare: isPipeline)
        ) { [unowned self] outcome, _ in
            guard case .committed(let replies) = outcome else { return answers.append("failed") }
            #expect(replies.joined().elementsEqual(keys.utf8))
            answers.append(keys)
        }
    }

    /// Each step's reply is its key.
    private func commit(_ index: Int = 0) {
        let (request, then) = inFlight.remove(at: index)
        then(.committed(replies: request.transaction.steps.map(\.key.bytes)))
    }

    @Test
    func `pipelines share a transaction while another is in flight, and get their own replies`() {
        for keys in ["a", "bc", "d"] { add(keys) }
        #expect(keys == ["a"])
        commit()
        add("ef")
        timers[0]()
        #expect(keys == ["bcd"])
        timers[1]()
        let long = String(repeating: "g", count: TransactionBatcher.stepGoal)
        add(long)
        #expect(keys == ["bcd", "ef", long])
        commit()
        #expect(answers == ["a", "bc", "d"])
    }

    @Test func `pipelines wait together for their keys, and others pass them`() {
        for keys in ["ab", "bc", "ad", "xy"] { add(keys) }
        for timer in timers { timer() }
        #expect(keys == ["ab", "xy"])
        commit()
        #expect(keys == ["xy", "bcad"] && inFlight.map(\.request.isContended) == [false, true])
    }

    @Test func `a pipeline keeps its place while the line moves, and a command has its timeout`() {
        add("a")
        add("ab", isPipeline: false)
        add("bc")
        add("cd", isPipeline: false)
        add("de")
        now = 3_000_000_000
        timers[0]()
        commit()
        #expect(answers == ["failed", "a"] && keys == ["bc"])
        now += 3_000_000_000
        inFlight.removeFirst().then(.failed(KraftError(.unavailable, "lost")))
        #expect(answers.dropFirst(2) == ["failed", "failed", "failed"] && keys.isEmpty)
    }

    @Test func `a transaction that hangs lets the next one try`() {
        for keys in ["az", "ab", "ac"] { add(keys, isPipeline: false) }
        stalls[0]()
        #expect(keys == ["az", "ab"])
        commit()
        #expect(keys == ["ab"])
    }

    @Test func `transactions queue on the leaders only while many of them meet locks`() {
        let queued: [Int] = [20, 4].map { (period: Int) in
            var contention = Contention()
            return (1...1_000).count { number in
                let queues = contention.queuesNext()
                if !queues, number.isMultiple(of: period) { contention.noteLock() }
                return queues
            }
        }
        #expect(queued[0] == 0 && (900..<1_000).contains(queued[1]))
    }

    @Test func `a long line fails without a deep recursion`() {
        for _ in 0...20_000 { add("a", isPipeline: false) }
        refusesAtOnce = true
        commit()
        #expect(answers.count == 20_001)
    }

    @Test func `batches grow while they are quick, and shrink when they are slow`() {
        let limits: [Int] = [0, 0, 0, 300_000_000].map { (time: UInt64) in
            add(String(repeating: "a", count: batcher.stepLimit))
            #expect(!inFlight[0].request.transaction.isBulk)
            now += time
            commit()
            return batcher.stepLimit
        }
        #expect(limits == [2_048, 4_096, 4_096, 2_048])
    }

    @Test func `no two transactions in flight share a key, and all get their turn`() {
        var random = SeededRandom(seed: 1)
        for _ in 0..<2_000 {
            add(
                String((0...random.below(3)).map { _ in random.pick(Array("abcdefghijkl")) }),
                isPipeline: random.chance(700))
            while !inFlight.isEmpty, random.chance(400) { commit(random.below(inFlight.count)) }
            let locked = keys.flatMap { Set($0) }
            #expect(Set(locked).count == locked.count)
        }
        while !inFlight.isEmpty { commit() }
        #expect(answers.count == 2_000 && !answers.contains("failed"))
    }
}

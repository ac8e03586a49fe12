import KraftKeyValue
import Testing

@testable import KraftKeyValueService

@Suite struct TransactionBatcherTests {
    @Test
    func `pipelines share a transaction while another is in flight, and get their own replies`() {
        var (sizes, completions) = ([Int](), [TransactionBatcher.Completion]())
        var timers: [() -> Void] = []
        var outcomes: [Transaction.Outcome] = []
        let batcher = TransactionBatcher { batch, then in
            sizes.append(batch.steps.count)
            completions.append(then)
        } startTimer: {
            timers.append($0)
            return true
        }
        func add(_ count: Int) {
            var transaction = Transaction()
            for _ in 0..<count { transaction.add(.delete(KeyValueStore.Key("a")!)) }
            batcher.add(transaction) { outcomes.append($0) }
        }
        [1, 2, 1].forEach(add)
        #expect(sizes == [1])
        completions.removeFirst()(.committed(replies: [[1]]))
        add(4)
        timers[0]()
        #expect(sizes == [1, 3])
        timers[1]()
        add(TransactionBatcher.stepLimit)
        #expect(sizes == [1, 3, 4, TransactionBatcher.stepLimit])
        completions.removeFirst()(.committed(replies: [[2], [3], [4]]))
        let replies: [[[UInt8]]] = [[[1]], [[2], [3]], [[4]]]
        #expect(outcomes == replies.map { .committed(replies: $0) })
    }
}

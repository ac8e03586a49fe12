import Metrics
import Testing

@testable import KraftMultiRaft

@Suite struct WatchingTests {
    @Test func `a thousand changes of leader become a line for each cause`() {
        var story = LeaderStory()
        story.add(GroupName("g")!, term: Term(2), leader: 1, former: 3, cause: "node 3 was lost")
        #expect(story.take().map(\.metadata["former"]) == ["3"])
        for number in 0..<1_000 {
            story.add(
                GroupName("g\(number)")!, term: Term(2), leader: number < 600 ? 1 : 2, former: 3,
                cause: "lost")
        }
        #expect(story.take().map(\.metadata["count"]) == ["600", "400"])
        #expect(story.take() == [])
    }

    @Test func `the history has what happened in each step, and a bound`() {
        var (history, totals) = (History(), History.Totals())
        for step in 0..<200 as Range<UInt64> {
            history.look(unixMilliseconds: step * 5_000 + 7) { totals }
            totals.requests += 100
            totals.durations.record(step == 198 ? 3_000_000 : 100_000, times: 100)
        }
        #expect(history.samples.count == 120 && history.samples.allSatisfy { $0.requests == 100 })
        #expect(history.samples.last?.unixMilliseconds == 990_000)
        #expect(
            (2.0...4.1).contains(history.samples.last?.p99 ?? 0)
                && history.samples.first?.p50 ?? 1 < 0.13)
    }

    @Test func `a node's past outlives its silence and its restart, for ten minutes`() {
        func sample(_ time: UInt64, _ elections: UInt64) -> NodeBulletin.Sample {
            .init(unixMilliseconds: time, requests: 0, errors: 0, elections: elections)
        }
        var history = ClusterHistory()
        var elections: UInt64 { history.samples.reduce(0) { $0 + $1.elections } }
        history.update([(1, [sample(0, 11)]), (2, [sample(0, 5)])], unixMilliseconds: 5_000)
        history.update([(1, [sample(0, 11), sample(5_000, 2)])], unixMilliseconds: 10_000)
        #expect(elections == 18)
        history.update([(2, [])], unixMilliseconds: 15_000)
        history.update([(2, [sample(15_000, 1)])], unixMilliseconds: 20_000)
        #expect(elections == 19)
        history.update([], unixMilliseconds: 615_000)
        #expect(elections == 1)
    }

    @Test func `whole numbers that can't be more even are balanced`() {
        #expect(
            [[2, 1, 1], [0, 0], [], [6, 5, 4]].map(KraftMultiRaft.imbalance) == [0, 0, 0, 0.2])
    }

    @Test func `swift-metrics gets each series with the node, and counters by their growth`() {
        let backend = Backend()
        var publisher = SeriesPublisher(backend)
        for (count, peers) in [(5.0, ["2", "3"]), (7, ["2"])] {
            publisher.publish(
                [
                    MetricFamily("kraft_a_total", "", real: count),
                    MetricFamily("kraft_b", "", by: "peer", peers.map { ($0, count) }),
                    MetricFamily("kraft_groups", "the node's meter has it", 1),
                ], of: 1)
        }
        #expect(backend.values == ["kraft_a_total node=1": 7, "kraft_b node=1 peer=2": 7])
    }

    private final class Backend: MetricsFactory, @unchecked Sendable {
        var values: [String: Double] = [:]

        final class Cell: FloatingPointCounterHandler, RecorderHandler {
            let backend: Backend
            let key: String

            init(_ backend: Backend, _ label: String, _ dimensions: [(String, String)]) {
                (self.backend, key) = (backend, label + dimensions.map { " \($0)=\($1)" }.joined())
            }

            func increment(by amount: Double) { backend.values[key, default: 0] += amount }
            func reset() {}
            func record(_ value: Int64) { record(Double(value)) }
            func record(_ value: Double) { backend.values[key] = value }
        }

        func makeFloatingPointCounter(label: String, dimensions: [(String, String)])
            -> any FloatingPointCounterHandler
        {
            Cell(self, label, dimensions)
        }
        func makeRecorder(label: String, dimensions: [(String, String)], aggregate: Bool)
            -> any RecorderHandler
        {
            Cell(self, label, dimensions)
        }
        func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler {
            NOOPMetricsHandler.instance
        }
        func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler {
            NOOPMetricsHandler.instance
        }
        func destroyRecorder(_ handler: any RecorderHandler) {
            (handler as? Cell).map { values[$0.key] = nil }
        }
        func destroyCounter(_ handler: any CounterHandler) {}
        func destroyTimer(_ handler: any TimerHandler) {}
    }
}

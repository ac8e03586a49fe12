import InMemoryTracing
import KraftCalls
import Testing
import Tracing

@testable import KraftKeyspaces
@testable import KraftTestKit

/// The nodes' loops use the tracer of the process. Only calls within a span reach it.
private let tracer = {
    let tracer = InMemoryTracer(recordInjections: false, recordExtractions: false)
    InstrumentationSystem.bootstrap(tracer)
    return tracer
}()

extension FinishedInMemorySpan {
    fileprivate func text(_ name: String) -> String {
        switch attributes.get("kraft." + name) {
        case .string(let text)?: text
        case .int64(let number)?: "\(number)"
        default: ""
        }
    }

    fileprivate func milliseconds(_ phase: String) -> Double {
        if case .double(let time)? = attributes.get("kraft.\(phase)_ms") { time } else { 0 }
    }
}

extension CallStage {
    /// The spans of the trace that `body` runs in, without its root.
    fileprivate func spans(showsKeys: Bool = false, of body: @Sendable () async throws -> Void)
        async throws
        -> [FinishedInMemorySpan]
    {
        var context = ServiceContext.topLevel
        context.showsKraftKeys = showsKeys
        let root = tracer.startSpan("test", context: context)
        try await ServiceContext.withValue(root.context, operation: body)
        await cluster.sleep(for: .seconds(5))
        #expect(
            !tracer.activeSpans.contains { $0.traceID == root.traceID && $0.spanID != root.spanID })
        return tracer.finishedSpans.filter { $0.traceID == root.traceID }
    }
}

@Suite struct TracingScenarios {
    @Test func `a transaction at a follower is one trace over three nodes`() throws {
        try CallStage.run { stage in
            await stage.lead("accounts.1", by: 2)
            await stage.lead("accounts.3", by: 3)
            let spans = try await stage.spans {
                _ = try await stage.accounts(on: 1).transaction([
                    .init(account: "ada"), .init(account: "zoe"),
                ])
            }
            let whole = try #require(spans.first { $0.operationName == "kraft.transaction" })
            #expect(
                whole.text("node") == "1" && whole.text("keyspace") == "accounts"
                    && whole.text("outcome") == "ok")
            #expect(whole.text("attempts") == "1" && whole.milliseconds("remote") > 0)
            let steps = spans.filter { $0.parentSpanID == whole.spanID }.map { $0.spanID }
            let served = spans.filter {
                $0.kind == .server && steps.contains($0.parentSpanID ?? "")
            }
            let places = Set(served.map { "\($0.text("group")) on \($0.text("node"))" })
            #expect(places == ["accounts.1 on 2", "accounts.3 on 3"])
            let all = String(describing: spans.map { $0.attributes })
            #expect(!all.contains("ada"))
        }
    }

    @Test(arguments: [("sync", [1, 2, 3]), ("quorum", [2, 3])] as [(String, [NodeID])])
    func `a slow disk shows in its phase`(phase: String, slow: [NodeID]) throws {
        try CallStage.run { stage in
            await stage.lead("accounts.1", by: 1)
            _ = try await stage.client.propose(.init(account: "ada"))
            await stage.cluster.sleep(for: .seconds(1))
            for node in slow { stage.simulation.slowDisk(node, for: .milliseconds(90)) }
            let spans = try await stage.spans(showsKeys: true) {
                _ = try await stage.client.propose(.init(account: "ada"))
            }
            let served = try #require(spans.first { $0.kind == .server })
            #expect(served.milliseconds(phase) > 80, "\(served.attributes)")
            #expect(served.milliseconds("routing") + served.milliseconds("apply") < 5)
            if phase == "quorum" { #expect(served.milliseconds("sync") < 50) }
            #expect(spans.contains { $0.text("key") == "ada" && $0.milliseconds("remote") > 80 })
            let slowest = stage.cluster.process(of: 1).keyspaces.slowRequests.entries.first?.report
            #expect(
                slowest?.phases.milliseconds.contains { "\($0.phase)" == phase && $0.time > 80 }
                    == true)
        }
    }

    @Test func `the wait for a leader is routing, and a failure has its code`() throws {
        try CallStage.run { stage in
            await stage.lead("accounts.1", by: 1)
            stage.simulation.crash(1)
            stage.simulation.crash(3)
            await stage.cluster.sleep(for: .seconds(3))
            let spans = try await stage.spans {
                _ = try? await stage.accounts(on: 2).read(.balance("ada"), timeout: .seconds(1))
            }
            let read = try #require(spans.first { $0.operationName == "kraft.read" })
            #expect(read.text("outcome") == "unavailable" && read.status?.code == .error)
            #expect(
                read.milliseconds("routing") > 400,
                "\(read.attributes)")
        }
    }

    @Test func `the slowest requests of two periods are kept`() {
        let slow = SlowRequests(threshold: .milliseconds(10))
        func add(_ milliseconds: UInt64, atSecond second: UInt64) {
            slow.add(.milliseconds(milliseconds), at: Instant.zero + .seconds(second)) {
                CallReport(
                    operation: "read", remote: .none, attemptCount: 1,
                    phases: CallPhases(start: .zero), duration: .milliseconds(milliseconds))
            }
        }
        var kept: [UInt64] { slow.entries.map { $0.report.duration.rawValue / 1_000_000 }.sorted() }
        for time in UInt64(0)..<200 { add(time * 7 % 200, atSecond: 1) }
        #expect(kept == Array(136..<200))
        add(9, atSecond: 400)
        add(11, atSecond: 400)
        #expect(kept == [11] + Array(136..<200))
        add(12, atSecond: 800)
        #expect(kept == [11, 12])
    }

    @Test func `a trace follows its request`() throws {
        var request = KeyspaceRequest(
            try GroupName(checking: "a.1"),
            .propose(command: [1], session: 0, sequence: 0, epoch: 1), timeout: .seconds(1))
        let plain = try #require(ByteWriter.bytes(of: request))
        request.trace = ["traceparent": "x"]
        var writer = ByteWriter()
        request.writeWithTrace(to: &writer)
        #expect(writer.bytes.starts(with: plain))
        try writer.bytes.withUnsafeBytes {
            var reader = ByteReader($0)
            let read = try KeyspaceRequest(withTrace: &reader)
            #expect(read.group == "a.1" && read.trace == request.trace)
        }
    }
}

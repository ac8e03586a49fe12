import KraftMultiRaft
import KraftServer
import Testing

@Suite("Programs that implement a deprecated requirement")
struct DeprecatedNameTests {
    private struct Starting: KraftService {
        func start(on server: KraftServer) async throws -> [HTTPRoute] { [] }
        func obstacle() async -> String? { "it is starting" }
    }

    private struct Waiting: RecordStateMachine {
        var records = Records<Int>()

        static func key(of command: String) -> String { command }
        mutating func apply(_ command: String, at context: ApplyContext) -> Bool { true }
        func answer(_ query: String) -> Int { 0 }
        func patience(for query: String) -> Duration? { .seconds(query.count) }
    }

    @Test func `a service's obstacle still says why the node isn't ready`() async {
        let service: any KraftService = Starting()
        #expect(await service.reasonNotReady() == "it is starting")
    }

    @Test func `a machine's patience still holds a query back`() {
        func timeout<Machine: KeyedStateMachine>(_ machine: Machine, _ query: Machine.Query)
            -> Duration?
        {
            machine.longPollTimeout(for: query)
        }
        #expect(timeout(Waiting(), "abc") == .seconds(3))
    }
}

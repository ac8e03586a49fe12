import KraftKeyspaces
import KraftLoop

@testable import KraftClient

/// Nodes that answer a client at once.
protocol ScriptedCluster: Sendable {
    var nodes: [NodeID] { get }
    var end: KraftError? { get }
    func ask(_ node: NodeID, _ request: KeyspaceRequest) throws(KraftError) -> NodeAnswer
}

/// A client's loop, with scripted nodes in the place of its connections.
final class TestNetwork: CallNetwork, @unchecked Sendable {
    let requestTimeout: Duration = .seconds(20)
    private let cluster: any ScriptedCluster
    private let loop: ClientLoop

    init(_ cluster: any ScriptedCluster) throws {
        (self.cluster, loop) = (cluster, try ClientLoop.shared.get())
    }

    var now: Instant { Instant(nanoseconds: EventLoop.clock) }
    var obstacleToCalls: KraftError? { cluster.end }
    var nodes: [NodeID] { cluster.nodes }

    func execute(_ job: @escaping @Sendable () -> Void) -> Bool { loop.loop.execute(job) }

    func after(_ pause: Duration, _ then: @escaping () -> Void) {
        loop.delays.add(pause.wholeMilliseconds, then: then)
    }

    func ask(_ node: NodeID, _ request: KeyspaceRequest, then: @escaping (NodeAnswer) -> Void) {
        guard !node.isNone else { return then(NodeAnswer(KraftError(.notFound, "a client"))) }
        do throws(KraftError) { then(try cluster.ask(node, request)) } catch {
            then(NodeAnswer(error))
        }
    }
}

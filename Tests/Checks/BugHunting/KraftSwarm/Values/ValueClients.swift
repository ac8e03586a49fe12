import KraftControl
import KraftTestKit

/// Calls a `ValueMachine`, one call at a time, and compares it with a dictionary.
final class ValueClients {
    typealias Model = [String: RecordContent]

    struct Failure: Error, CustomStringConvertible { let description: String }

    /// The keyspace that is called.
    var name: String = "values"
    /// The type of record of each node that no longer has `first`.
    var types: [NodeID: any DrawnRecord.Type] = [:]
    let first: any DrawnRecord.Type
    private(set) var model: Model = [:]
    /// The acknowledged calls, in order.
    private(set) var history: [[ValueWrite]] = []
    private let cluster: SimulatedCluster
    private let program: ValueProgram

    init(_ cluster: SimulatedCluster, _ program: ValueProgram, first: any DrawnRecord.Type) {
        (self.cluster, self.program, self.first) = (cluster, program, first)
    }

    func type(on node: NodeID) -> any DrawnRecord.Type { types[node] ?? first }
    func keyspace(on node: NodeID) -> LoopKeyspace { cluster.process(of: node).keyspace(name) }

    func applying(_ writes: [ValueWrite], to model: Model, with mistake: ValueWrite.Mistake? = nil)
        -> Model
    {
        writes.reduce(into: model) { model, write in
            guard let operation = write.operation(with: mistake) else { return }
            model[write.key] = first.kept(operation.applied(to: model[write.key]))
        }
    }

    /// The writes must have different keys.
    func send(_ writes: [ValueWrite], on node: NodeID) async throws {
        let later: Model = applying(writes, to: model)
        let call = "a write of \(writes.map(\.key)) on node \(node)"
        let replies: [Int]
        cluster.simulation.note(call)
        do throws(KraftError) {
            replies = try await type(on: node).send(
                writes, to: keyspace(on: node), timeout: .seconds(10))
        } catch {
            let isRefusal = error.code == .badRequest || writes.count > 1 && error.code == .conflict
            let mayBeRefused = writes.contains {
                isUndecodable(later[$0.key])
                    || !$0.isBlind && (program.changesInPlace || isUndecodable(model[$0.key]))
            }
            if isRefusal, mayBeRefused { return }
            throw Failure(description: "\(call) fails: \(error)")
        }
        let expected: [Int] = writes.map { $0.isBlind ? 0 : model[$0.key]?.number ?? 0 }
        guard replies == expected else {
            throw Failure(description: "\(call) finds \(replies), not \(expected)")
        }
        model = later
        history.append(writes)
    }

    /// Reads all keys that were ever written, and returns those that differ from the model.
    func differences(on node: NodeID) async throws -> [(key: String, served: RecordContent?)] {
        var found: [(key: String, served: RecordContent?)] = []
        for key in Set(history.joined().map(\.key)).sorted() {
            do throws(KraftError) {
                let served = try await type(on: node).read(key, in: keyspace(on: node))
                if served != type(on: node).kept(model[key]) { found.append((key, served)) }
            } catch {
                if error.code == .badRequest, isUndecodable(model[key]) { continue }
                throw Failure(description: "node \(node) can't read \(key): \(error)")
            }
        }
        return found
    }

    func readAll() async throws {
        for node in cluster.nodes {
            guard let (key, served) = try await differences(on: node).first else { continue }
            throw Failure(
                description: "node \(node) serves \(key) as \(served?.summary ?? "nil"), "
                    + "not as \(model[key]?.summary ?? "nil")")
        }
    }

    private func isUndecodable(_ content: RecordContent?) -> Bool {
        program.isStrict && content?.number ?? 0 < 0
    }
}

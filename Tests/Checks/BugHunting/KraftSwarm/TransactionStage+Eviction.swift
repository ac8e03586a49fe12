import KraftCalls
import KraftKeyValue
import KraftKeyValueCalls
import KraftTestKit

extension TransactionStage {
    /// Gives each node an `Evictor`, and so much memory for its stores.
    func startEvictors(limitBytes: Int) {
        cluster.withEachProcess { [self] process in
            Evictor(process.keyspace(TransactionStage.keyspace)) { [self] in
                counts.count("keys evicted", $0)
            }.start()
            watchMemory(of: process, limitBytes: limitBytes)
        }
    }

    func memoryLevel(on node: NodeID, limitBytes: Int) -> MemoryLevel {
        let machines = simulation.groupNames.compactMap {
            simulation.machine(of: $0.string, on: node)
        }
        let size = machines.reduce(0) { $0 + ($1.stateSize?.byteCount ?? 0) }
        return MemoryLevel(percent: size * 100 / limitBytes, evicts: true)
    }

    private func watchMemory(of process: SimulatedProcess, limitBytes: Int) {
        guard process.isRunning else { return }
        if !simulation.isPaused(process.id) {
            process.setMemory(memoryLevel(on: process.id, limitBytes: limitBytes))
        }
        simulation.after(.milliseconds(10)) { [self] in
            watchMemory(of: process, limitBytes: limitBytes)
        }
    }
}

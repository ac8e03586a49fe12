import KraftMultiRaft
import KraftQueue
import KraftServer
import Synchronization

/// How long this node's enqueues, leases and acks have taken, in any dialect.
final class OperationTimes: Sendable {
    private let durations = Mutex<[QueueOperation: Durations]>([:])

    func record(_ operation: QueueOperation, _ time: Duration) {
        durations.withLock {
            $0[operation, default: Durations()].record(Nanoseconds(time).rawValue)
        }
    }

    var metric: ServiceMetric {
        var metric = ServiceMetric(
            "kraft_queue_operation_duration_seconds",
            help: "From a command's proposal to its reply. A lease's wait for jobs doesn't count.",
            label: "", values: [])
        metric.histograms = durations.withLock { all in
            QueueOperation.allCases.map { ([("operation", $0.rawValue)], all[$0] ?? Durations()) }
        }
        return metric
    }
}

import KraftMachines

/// The rules that a queue follows. Its state records them, so that old entries replay as they did.
///
/// A queue begins with the rules of format 4, and a command's options raise them for good. Nearly
/// every command of a running node raises them to the present ones. A transaction's arrival doesn't, nor
/// does a command from a Swift client of 0.8.0.
enum QueueRules: Comparable {
    case format4, format5, present

    init(of options: QueueOptions?) {
        self = options.map { $0.upgradesQueue ? .present : .format5 } ?? .format4
    }

    /// A purge also forgets the idempotency keys.
    var purgesKeys: Bool { self >= .format5 }
    /// An SQS message that keeps failing lets the others pass.
    var letsJobsPass: Bool { self >= .format5 }
    /// A standard SQS message can be hidden again after its lease has ended.
    var allowsLateExtensions: Bool { self >= .format5 }
    /// A redrive policy replaces a job's own limit on its tries.
    var prefersRedrivePolicy: Bool { self >= .format5 }
    /// A job's retention ends on time even if a younger job has arrived before it.
    var expiresLatecomers: Bool { self >= .format5 }

    /// A job that is given back doesn't wait for the later jobs of its job group.
    var ignoresLaterJobs: Bool { self == .present }
    /// The messages of a FIFO queue follow a change of its delay.
    var updatesDelays: Bool { self == .present }
    /// A `MoveTask` fails if it leaves jobs behind that it has set out to move.
    var reportsHiddenJobs: Bool { self == .present }
}

extension Queue {
    var rules: QueueRules {
        head.extras == nil ? .format4 : head.extras?.hasPresentRules == true ? .present : .format5
    }
}

extension Queue.Extras {
    /// The names are part of the stored bytes and of the digest.
    enum CodingKeys: String, CodingKey {
        case keyMilliseconds, moves
        case hasPresentRules = "followsFormat6"
    }
}

import KraftLoop
import Synchronization

/// The latest notable events on a node, as sentences for the admin page. In these sentences, "it"
/// is the node. The events are kept only in memory. Each kind has its own limit, so that frequent
/// events don't displace rare ones.
package final class RecentEvents: Sendable {
    package enum Kind: String, Sendable { case node, leaders, plan, refusal, backup }

    typealias Event = NodeBulletin.Event

    package static let limitOfKind: Int = 24
    private static let textLimit: Int = 300

    private let events: Mutex<[Event]> = Mutex([])

    /// The oldest first.
    var all: [Event] { events.withLock { $0 } }

    func add(_ kind: Kind, _ text: String, isProblem: Bool = false) {
        let event: Event = Event(
            unixMilliseconds: EventLoop.wallClockMilliseconds, kind: kind.rawValue,
            text: String(text.prefix(RecentEvents.textLimit)), isProblem: isProblem)
        events.withLock { events in
            if events.count(where: { $0.kind == event.kind }) == RecentEvents.limitOfKind,
                let oldest = events.firstIndex(where: { $0.kind == event.kind })
            {
                events.remove(at: oldest)
            }
            events.append(event)
        }
    }
}

extension NodeDriver {
    func remember(_ kind: RecentEvents.Kind, _ text: String, isProblem: Bool = true) {
        hub.recent.add(kind, adapter.map { "adapter \($0): \(text)" } ?? text, isProblem: isProblem)
    }

    /// Records an engine's notice if it concerns a whole node. Only the node's first event loop
    /// (whose `adapter` is nil) records notices about peers, so that each appears once.
    func remember(_ notice: Notice) {
        switch notice {
        case .peerAlive(let peer, let isAlive)
        where adapter == nil && watching.heard.contains(peer):
            remember(
                .node, "node \(peer) \(isAlive ? "is heard again" : "is not heard any more")",
                isProblem: !isAlive)
        case .rosterChanged(let node, let hasLeft) where adapter == nil:
            remember(
                .node, "node \(node) has \(hasLeft ? "left" : "joined") the cluster",
                isProblem: false)
        case .diskFull(let isFull):
            remember(
                .node, isFull ? "its disk is full" : "its disk has space again", isProblem: isFull)
        case .diskStalled(let isStalled):
            remember(
                .node, isStalled ? "its disk hangs" : "its disk answers again", isProblem: isStalled
            )
        case .diskSlow(let isSlow):
            remember(
                .node, isSlow ? "its disk is slow" : "its disk is quick again", isProblem: isSlow)
        case .fenced(let reason): remember(.node, "it is fenced: \(reason)")
        default: break
        }
    }

    /// Records how many requests have failed since the last such event, at most every ten seconds.
    /// Call this about once a second.
    func rememberFailures() {
        let total: UInt64 = watching.meters.reduce(0) {
            $1.service == RequestMeter.ownService ? $0 : $0 &+ $1.counts.failures
        }
        guard total != watching.failures.total, now >= watching.failures.next else { return }
        remember(
            .refusal, "requests were refused or have failed: \(total &- watching.failures.total)")
        watching.failures = (total, now + .seconds(10))
    }
}

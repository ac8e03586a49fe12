import RaftCore

@testable import KraftEngine

extension Engine {
    /// Ends a turn of a node whose commands do nothing and get empty replies.
    mutating func endTurnWithoutMachines(now: Instant) {
        endTurn(now: now) { work, replies in
            for _ in work.batch { replies.appendEmpty() }
            if case .exchange(.pack) = work.division { replies.appendEmpty() }
            return nil
        }
    }
}

/// Who holds a lock or waits for it.
package struct LockClaimant: Hashable, Sendable, Codable {
    package static let ownerLimitBytes: Int = 256

    /// The name that others see.
    package var owner: String
    /// Tells apart the callers that use one name. It is 0 over HTTP, where the name alone counts.
    package var nonce: UInt64

    package init(owner: String, nonce: UInt64) { (self.owner, self.nonce) = (owner, nonce) }

    package static func == (a: LockClaimant, b: LockClaimant) -> Bool {
        a.nonce == b.nonce && a.owner.utf8.elementsEqual(b.owner.utf8)
    }
}

/// A request that changes a lock. Times are milliseconds on the group's clock.
package struct LockCommand: Sendable, Codable, BinaryCodable {
    package static let nameLimitBytes: Int = 512
    package static let ttlRange: ClosedRange<UInt64> = 1...86_400_000

    package enum Action: Sendable, Codable {
        /// Takes the lock for `ttl` if it is free or the claimant's. Otherwise the claimant stays in
        /// the queue for `queueTTL`, or leaves the queue if that is 0.
        case acquire(LockClaimant, ttl: UInt64, queueTTL: UInt64)
        /// Leaves the queue, and gives up a grant that the claimant hasn't confirmed.
        case withdraw(LockClaimant)
        /// Keeps the lock for another `ttl`.
        case renew(token: UInt64)
        /// Like `renew`, but the lease hardly ages while the group has no leader.
        case keepAlive(token: UInt64)
        case release(token: UInt64)
        /// Changes nothing. In a transaction it is a refusal unless the token has the lock.
        case check(token: UInt64)
    }

    package var name: String
    package var action: Action

    package init(_ name: String, _ action: Action) { (self.name, self.action) = (name, action) }

    /// Why the command is illegal; nil if it isn't.
    package var fault: String? {
        guard (1...LockCommand.nameLimitBytes).contains(name.utf8.count) else {
            return "name: must have 1 to \(LockCommand.nameLimitBytes) bytes"
        }
        guard case .acquire(let claimant, let ttl, let queueTTL) = action else { return nil }
        guard (1...LockClaimant.ownerLimitBytes).contains(claimant.owner.utf8.count) else {
            return "owner: must have 1 to \(LockClaimant.ownerLimitBytes) bytes"
        }
        let range: ClosedRange<UInt64> = LockCommand.ttlRange
        return range.contains(ttl) && queueTTL <= range.upperBound
            ? nil : "ttl: must be from 1 ms to 24 hours"
    }
}

package enum LockReply: Sendable, Codable, BinaryCodable, CustomStringConvertible {
    /// The token has the lock.
    case held(token: UInt64)
    /// The reply to `keepAlive` if the token has the lock.
    case alive(ttl: UInt64)
    /// Somebody else has the lock.
    case busy(LockStatus)
    /// The token doesn't have the lock.
    case lost
    /// The lock's queue, or the group, has too many claims.
    case crowded
    case done

    /// What the error of a refused transaction says.
    package var description: String {
        if case .lost = self { "the token doesn't have the lock" } else { "a lock's reply" }
    }
}

/// A lock's last grant.
package struct LockStatus: Sendable, Codable, BinaryCodable {
    package var claimant: LockClaimant
    package var token: UInt64
    /// 0 once the grant has expired.
    package var remainingMilliseconds: UInt64
    /// The answer to a query for a list, in which the other fields mean nothing.
    var page: LockPage?
}

/// Asks for a lock's `LockStatus`, perhaps as a long poll.
package struct LockQuery: Sendable, Codable, BinaryCodable {
    package enum Wait: Sendable, Codable {
        /// Waits while the claimant is in the queue.
        case whileQueued(LockClaimant)
        /// Waits while this is the token of the last grant; 0 stands for none.
        case whileToken(UInt64)
        /// Waits while this is the `LockPage.mark` of the prefix.
        case whileMark(UInt64)
    }

    package var name: String
    package var wait: Wait?
    package var waitMilliseconds: UInt64 = 0
    /// Asks for a list of locks instead. Then `name` is their prefix.
    var list: LockPage.Request?
}

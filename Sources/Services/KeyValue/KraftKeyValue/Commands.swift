import KraftMachines
import RaftCore

// The requests of `KeyValueStore`. A `Command` goes through the log and gets a `Reply`. A `Query`
// only reads, and gets an `Answer`. CommandLayout.swift has the bytes of commands and replies.

extension KeyValueStore {
    /// A key: 1 to 4,096 bytes of any kind.
    public typealias Key = KeyBytes

    /// How long a key lives. Once it has expired, it is missing everywhere, including for
    /// conditions.
    public enum Expiry: Hashable, Sendable {
        /// The key stays until it is deleted.
        case never
        /// This many milliseconds after the command is applied, by the group's clock.
        case after(milliseconds: UInt64)
        /// When the wall clocks show this time, even if they are set in the meantime.
        case at(GroupTime)
        /// The command doesn't change when the key expires.
        case unchanged
    }

    /// A condition on a key's current expiry. Keys that don't expire count as expiring last.
    public enum ExpiryCondition: UInt8, Sendable {
        /// The condition holds whatever the key's expiry is.
        case always = 0
        /// Only if the key doesn't expire yet.
        case ifPersistent
        /// Only if the key already expires.
        case ifExpiring
        /// Only if the new expiry is later than the current one.
        case ifLater
        /// Only if the new expiry is earlier than the current one.
        case ifEarlier
        /// Only if the key already expires, and the new expiry is earlier.
        case ifExpiringAndEarlier
    }

    /// One write. `ifVersion` is a condition on the key's version; 0 means "has no value". If the
    /// condition fails, the command changes nothing and the reply is `conflict`.
    public enum Command: Hashable, Sendable {
        /// Sets the key's value and its expiry.
        case put(
            Key, value: [UInt8], ifVersion: LogIndex? = nil, expiry: KeyValueStore.Expiry = .never)
        /// Removes the key and its value.
        case delete(Key, ifVersion: LogIndex? = nil)
        /// Changes when the key expires. The key keeps its version.
        case expire(
            Key, KeyValueStore.Expiry, condition: KeyValueStore.ExpiryCondition = .always,
            ifVersion: LogIndex? = nil)
        /// Appends bytes to the value. A missing value counts as empty. Like `increment`, this
        /// doesn't change when the key expires.
        case append(Key, value: [UInt8])
        /// Adds to the decimal number in the value. A missing value counts as 0.
        case increment(Key, by: Int64 = 1)

        /// The key that the command writes.
        public var key: Key {
            switch self {
            case .put(let key, _, _, _), .delete(let key, _), .expire(let key, _, _, _),
                .append(let key, _), .increment(let key, _):
                key
            }
        }
    }

    /// The answer to a write. `conflict` and `tooLarge` changed nothing.
    public enum Reply: Hashable, Sendable {
        /// The value was stored, and the key now has this version.
        case written(version: LogIndex)
        /// The key has no value now. `existed` says whether it had a value before.
        case deleted(existed: Bool)
        /// False if the key is missing or the `ExpiryCondition` isn't met.
        case expirySet(Bool)
        /// `length` is the size of the whole value in bytes.
        case appended(version: LogIndex, length: UInt64)
        /// The key has this version and this number after the increment.
        case incremented(version: LogIndex, value: Int64)
        /// The command conflicts with the key's current state, and changed nothing.
        case conflict(Conflict)
        /// The value exceeds the limit, or would exceed it.
        case tooLarge
        /// A transaction over several groups has locked the key, usually for some milliseconds.
        /// Nothing has changed. Propose the command again soon.
        case locked
    }

    /// Why a command's condition failed.
    public enum Conflict: Hashable, Sendable {
        /// The key has another version; 0 means that it has no value.
        case version(actual: LogIndex)
        /// The value isn't a decimal signed 64-bit number.
        case notANumber
        /// The sum doesn't fit into 64 bits.
        case overflow
    }

    /// One read.
    public enum Query: Hashable, Sendable {
        /// A key's value and version. The answer is `locked` while a transaction has locked the
        /// key.
        case get(Key)
        /// Like `get`, but ignores locks that were taken after the log index `locksAfter`. With
        /// `.zero` it ignores all locks, so the value may be older than a transaction that is
        /// already committed.
        case getPast(Key, locksAfter: LogIndex)
        /// When a key expires.
        case expiry(Key)
        /// The size of the store's content.
        case size
    }

    /// The result of a read.
    public enum Answer: Hashable, Sendable {
        /// The key's value and its version.
        case value([UInt8], version: LogIndex)
        /// Both times are of the wall clocks; `at` is nil if the key doesn't expire. The
        /// remaining time may be negative for a moment.
        case expiry(at: GroupTime?, now: GroupTime)
        /// The key has no value.
        case missing
        /// The log entry at this index has locked the key for a transaction that may already be
        /// committed. Ask again soon, with `getPast`, until the lock is gone.
        case locked(LogIndex)
        /// The number of keys in the store, and the size of their content.
        case size(keyCount: Int, contentSizeBytes: Int)
    }
}

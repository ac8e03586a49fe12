import KraftMachines
import RaftCore

/// A view of one record of the key-value store: a key, its value, its version and its expiry. It
/// borrows the memory of its `StorePage`, so it is valid only during the call that gets it.
struct StoreRecord {
    /// The key, then the value. They are adjacent, so that the digest hashes them in one call.
    var bytes: UnsafeRawBufferPointer
    var head: Head

    /// A record's metadata. It is packed, because there may be millions of records.
    struct Head: Sendable {
        /// The key's length in the low 13 bits, then `Expiry.isNamed`, its `Lock` and the expiry.
        private var packed: UInt64
        var version: LogIndex

        init(keyCount: Int, version: LogIndex, expiry: Expiry) {
            let named: UInt64 = expiry.isNamed ? 1 << 13 : 0
            packed = expiry.rawValue << 16 | expiry.lock.rawValue << 14 | named | UInt64(keyCount)
            self.version = version
        }

        static var free: Head { Head(keyCount: 0, version: .zero, expiry: .never) }

        var keyCount: Int { Int(packed & 0x1FFF) }
        var expiry: Expiry {
            Expiry(
                rawValue: packed >> 16, lock: Lock(bits: packed >> 14),
                isNamed: packed & 1 << 13 != 0)
        }
    }

    /// Marks a key that a client probably uses as a distributed lock: it was set only if missing,
    /// expires, and has a short value (`SET key value NX PX …`). Such a key is never evicted,
    /// because a second client could then take the lock. This is unrelated to the locks of
    /// transactions.
    struct Lock: Hashable {
        /// The longest value of a key that is marked as a lock. A key with a longer value counts as
        /// a cache entry.
        static let valueLimitBytes = 256

        let rawValue: UInt64

        init(bits: UInt64) { rawValue = bits & 2 == 0 ? 0 : bits & 3 }

        static var none: Lock { Lock(bits: 0) }
        /// The key stays a lock however it is replaced, as long as its value is short.
        static var lasting: Lock { Lock(bits: 3) }
    }

    /// When a record expires: milliseconds since 1970, in 48 bits; 0 for never.
    struct Expiry: Hashable {
        private(set) var rawValue: UInt64
        private(set) var lock = Lock.none
        /// Whether `rawValue` is a time of the wall clocks, and not of the group's clock.
        private(set) var isNamed: Bool = false

        var isLock: Bool { lock != .none }

        static var never: Expiry { Expiry(rawValue: 0, lock: .none, isNamed: false) }
        static let limit: UInt64 = 1 << 48
        /// The position of the `Lock` bits in `stored`.
        private static let lockShift: UInt64 = 61
        private static let namedFlag: UInt64 = 1 << 60

        fileprivate init(rawValue: UInt64, lock: Lock, isNamed: Bool) {
            (self.rawValue, self.lock, self.isNamed) = (rawValue, lock, isNamed)
        }

        init(_ time: GroupTime, isNamed: Bool = false) {
            self.isNamed = isNamed
            rawValue = min(max(1, time.milliseconds), Expiry.limit - 1)
        }

        /// The same time with another `Lock`. A record that doesn't expire can't be a lock.
        func locking(_ lock: Lock) -> Expiry {
            Expiry(rawValue: rawValue, lock: rawValue != 0 ? lock : .none, isNamed: isNamed)
        }

        func postponed(by span: Duration) -> Expiry {
            guard rawValue != 0, !isNamed else { return self }
            return Expiry(GroupTime(milliseconds: rawValue) + span).locking(lock)
        }

        /// The time with its flags in the high bits, as snapshots and transactions store it. Nil
        /// if the record never expires.
        var stored: GroupTime? {
            let flags: UInt64 = lock.rawValue << Expiry.lockShift | (isNamed ? Expiry.namedFlag : 0)
            return rawValue == 0 ? nil : GroupTime(milliseconds: rawValue | flags)
        }

        init(stored: GroupTime?) {
            self =
                stored.map {
                    let lock = Lock(bits: $0.milliseconds >> Expiry.lockShift)
                    let named: UInt64 = $0.milliseconds & Expiry.namedFlag
                    let time = $0.milliseconds & ~(lock.rawValue << Expiry.lockShift | named)
                    return Expiry(GroupTime(milliseconds: time), isNamed: named != 0).locking(lock)
                } ?? .never
        }

        /// The order of expiry; records that never expire come last.
        func order(at clock: StoreClock) -> UInt64 {
            rawValue == 0 ? .max : rawValue + (isNamed ? clock.leadMilliseconds : 0)
        }
        /// On the group's clock; nil if the record never expires.
        func time(at clock: StoreClock) -> GroupTime? {
            rawValue == 0 ? nil : GroupTime(milliseconds: order(at: clock))
        }
        func isOver(at clock: StoreClock) -> Bool {
            rawValue != 0 && order(at: clock) <= clock.time.milliseconds
        }
    }

    var isFree: Bool { head.keyCount == 0 }
    var keyCount: Int { head.keyCount }
    var version: LogIndex { head.version }
    var expiry: Expiry { head.expiry }
    var key: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[..<keyCount]) }
    var value: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[keyCount...]) }
}

extension KeyValueStore {
    /// The longest value of a key that is made a lock.
    package static var lockValueLimitBytes: Int { StoreRecord.Lock.valueLimitBytes }

    /// Whether any key expires at a named time.
    package var hasNamedTimes: Bool { table.hasNamedTimes }
}

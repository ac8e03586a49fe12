import KraftMachines
import RaftCore

/// A key with its value, read in place. Borrows its page's memory.
struct StoreRecord {
    /// The key, then the value. They are hashed in one run.
    var bytes: UnsafeRawBufferPointer
    var head: Head

    /// Packed, because there may be millions of records.
    struct Head: Sendable {
        /// The key's length in the low 15 bits, then whether it is a lock, then the expiry.
        private var packed: UInt64
        var version: LogIndex

        init(keyCount: Int, version: LogIndex, expiry: Expiry) {
            packed = expiry.rawValue << 16 | (expiry.isLock ? 0x8000 : 0) | UInt64(keyCount)
            self.version = version
        }

        static var free: Head { Head(keyCount: 0, version: .zero, expiry: .never) }

        var keyCount: Int { Int(packed & 0x7FFF) }
        var expiry: Expiry { Expiry(rawValue: packed >> 16, isLock: packed & 0x8000 != 0) }
    }

    /// When a record expires: milliseconds on the group's clock, in 48 bits; 0 for never.
    struct Expiry: Hashable {
        private(set) var rawValue: UInt64
        /// The key was set on the condition that it was missing, and expires. It is never evicted.
        private(set) var isLock = false

        static var never: Expiry { Expiry(rawValue: 0, isLock: false) }
        static let limit: UInt64 = 1 << 48
        /// Only commands of format 4 make locks, so older nodes never see this bit.
        private static let lockBit: UInt64 = 1 << 62

        fileprivate init(rawValue: UInt64, isLock: Bool) {
            (self.rawValue, self.isLock) = (rawValue, isLock)
        }

        init(_ time: GroupTime) {
            rawValue = min(max(1, time.milliseconds), Expiry.limit - 1)
        }

        /// The same time. A record that doesn't expire is no lock.
        func locking(_ isLock: Bool) -> Expiry {
            Expiry(rawValue: rawValue, isLock: isLock && rawValue != 0)
        }

        func postponed(by span: Duration) -> Expiry {
            time.map { Expiry($0 + span).locking(isLock) } ?? self
        }

        /// As in snapshots, and in the locks of transactions. Nil if the record never expires.
        var stored: GroupTime? {
            rawValue == 0 ? nil : GroupTime(milliseconds: rawValue | (isLock ? Expiry.lockBit : 0))
        }

        init(stored: GroupTime?) {
            self =
                stored.map {
                    Expiry(GroupTime(milliseconds: $0.milliseconds & ~Expiry.lockBit))
                        .locking($0.milliseconds & Expiry.lockBit != 0)
                } ?? .never
        }

        /// The order of expiry; records that never expire come last.
        var order: UInt64 { rawValue == 0 ? .max : rawValue }
        /// Nil if the record never expires.
        var time: GroupTime? { rawValue == 0 ? nil : GroupTime(milliseconds: rawValue) }
        func isOver(at time: GroupTime) -> Bool { rawValue != 0 && rawValue <= time.milliseconds }
    }

    var isFree: Bool { head.keyCount == 0 }
    var keyCount: Int { head.keyCount }
    var version: LogIndex { head.version }
    var expiry: Expiry { head.expiry }
    var key: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[..<keyCount]) }
    var value: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[keyCount...]) }
}

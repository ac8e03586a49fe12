import CKraftUV
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Budgets the process's file descriptors, so that a flood of connections can't keep the node from
/// opening its log and snapshots. Any thread may call it.
///
/// Listeners leave the last descriptors free: see `hasRoom`. The program around the library may
/// still use them up, so this type holds spare descriptors open, and `open` closes a spare when
/// none is free. Another thread can grab that descriptor first. Whoever opens a file must therefore
/// expect `LoopError.isOutOfFiles`.
package enum OpenFiles {
    /// Who connects to a port.
    package enum Caller: Sendable { case client, peer }

    /// The most spare descriptors: more than a busy event loop needs for its log and snapshots.
    private static let spareLimit = 64
    /// The descriptors that clients' connections leave free for the program, and for connections
    /// between nodes.
    private static let clientHeadroom = 128
    /// The descriptors that inbound connections of peers leave free for dialling.
    private static let peerHeadroom = 16
    /// The descriptors that `connectionLimit` sets aside for the above, and for open files.
    private static let serverReserve = 256

    private static let spares = Mutex([Int32]())

    // MARK: The limit

    #if canImport(Glibc)
        private static let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    #else
        private static let resource = RLIMIT_NOFILE
    #endif

    /// How many descriptors the process may have. The program may change that at any time.
    package static var limit: Int {
        var limits = rlimit()
        return getrlimit(resource, &limits) == 0 ? Int(clamping: limits.rlim_cur) : 1_024
    }

    /// How many descriptors the process has open; nil if the system can't tell.
    package static var count: Int? { try? Folder("/dev/fd").names().count }

    /// Raises the process's limit as far as the system allows without privileges, and returns each
    /// port's share of it. Only for servers that own their process.
    package static func connectionLimit(most: Int, ports: Int) -> Int {
        var limits = rlimit()
        if getrlimit(resource, &limits) == 0, limits.rlim_cur < min(limits.rlim_max, 1 << 16) {
            limits.rlim_cur = min(limits.rlim_max, 1 << 16)
            _ = setrlimit(resource, &limits)
        }
        return min(most, max(16, (limit - serverReserve) / ports))
    }

    // MARK: Connections

    /// Whether a listener may keep another connection.
    ///
    /// The system hands out the lowest free descriptor. Its number is therefore a lower bound of
    /// how many are in use, whoever has opened them.
    static func hasRoom(for caller: Caller) -> Bool {
        let lowest = openSpare()
        guard lowest >= 0 else { return !isShortage(lowest) }
        _ = systemClose(lowest)
        let limit = limit
        let headroom =
            caller == .client ? min(clientHeadroom, limit / 8) : min(peerHeadroom, limit / 32)
        return Int(lowest) < limit - headroom
    }

    // MARK: Files

    /// Opens a file or folder, giving up a spare descriptor if necessary. Pass the result to
    /// `close`.
    ///
    /// - Parameter attempt: Returns a descriptor, or the negative errno. So does this function.
    static func open(_ attempt: () -> Int32) -> Int32 {
        var descriptor = attempt()
        while isShortage(descriptor), let spare = spares.withLock({ $0.popLast() }) {
            _ = systemClose(spare)
            descriptor = attempt()
        }
        refill()
        return descriptor
    }

    static func close(_ descriptor: Int32) {
        _ = systemClose(descriptor)
        refill()
    }

    /// Takes free descriptors as spare ones, until there are enough.
    static func refill() {
        let wanted = min(spareLimit, limit / 8)
        spares.withLock { spares in
            while spares.count < wanted {
                let spare = openSpare()
                guard spare >= 0 else { return }
                spares.append(spare)
            }
        }
    }

    /// Whether a negative errno says that the process, or the whole system, has no descriptor left.
    static func isShortage(_ code: Int32) -> Bool { code == -EMFILE || code == -ENFILE }

    private static func openSpare() -> Int32 { kraft_open("/dev/null", O_RDONLY, 0) }
}

/// Inside `OpenFiles`, its own `close` hides this one.
private func systemClose(_ descriptor: Int32) -> Int32 { close(descriptor) }

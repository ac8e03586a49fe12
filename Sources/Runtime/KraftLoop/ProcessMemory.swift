import CKraftUV

/// The processor time of the whole process.
package var processSeconds: Double {
    var usage = uv_rusage_t()
    uv_getrusage(&usage)
    return [usage.ru_utime, usage.ru_stime].reduce(0) {
        $0 + Double($1.tv_sec) + Double($1.tv_usec) / 1e6
    }
}

/// The memory of the whole process. For any thread.
package enum ProcessMemory {
    /// Nil if the system can't tell, as when there is no file descriptor left.
    package static var residentBytes: Int? {
        var size = 0
        return uv_resident_set_memory(&size) == 0 ? size : nil
    }

    /// Lets threads share two heaps, because each one reserves 64 MiB of addresses.
    package static func saveAddresses() { kraft_limit_heaps(2) }

    /// Lets each heap keep little free memory at its end, which `release` doesn't reach. By itself, the C library raises that
    /// limit with each large allocation that is freed, up to 64 MiB.
    package static func keepLittle() { kraft_limit_free_memory(2 << 20, 2 << 20) }

    /// Gives freed memory back to the system. Takes milliseconds for each hundred megabytes.
    package static func release() { kraft_release_memory() }
}

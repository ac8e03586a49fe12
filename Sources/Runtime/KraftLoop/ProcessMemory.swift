import CKraftUV

/// The CPU time that the whole process has used, in user and system mode.
package var processSeconds: Double {
    var usage = uv_rusage_t()
    uv_getrusage(&usage)
    return [usage.ru_utime, usage.ru_stime].reduce(0) {
        $0 + Double($1.tv_sec) + Double($1.tv_usec) / 1e6
    }
}

/// Measures the process's memory and tunes glibc's allocator, so that a node can stay within its
/// memory limit. The tuning does nothing with other C libraries. Any thread may call it.
package enum ProcessMemory {
    /// Nil if the system can't tell, as when there is no file descriptor left.
    package static var residentBytes: Int? {
        var size = 0
        return uv_resident_set_memory(&size) == 0 ? size : nil
    }

    /// Limits the allocator to two arenas, because each arena reserves 64 MiB of address space. For
    /// a process whose address space is limited.
    package static func saveAddresses() { kraft_limit_heaps(2) }

    /// Limits the free memory at the end of each arena, which `release` doesn't return, to 2 MiB.
    /// By default, glibc raises that limit with each large allocation that is freed, up to 64 MiB.
    package static func keepLittle() { kraft_limit_free_memory(2 << 20, 2 << 20) }

    /// Gives freed memory back to the system. Takes milliseconds for each hundred megabytes.
    package static func release() { kraft_release_memory() }
}

import Foundation
import KraftLoop
import KraftMultiRaft

/// The memory settings of `kraft-node run`: `--max-memory`, `--change-history-bytes`, and
/// `--when-full`, which says whether the node refuses writes or evicts keys near its limit.
package struct MemorySettings: Equatable {
    package enum Limit: Equatable {
        /// A safe share of what the system allows.
        case automatic
        case none
        case bytes(Int)
    }

    package var limit: Limit
    package var evicts: Bool
    /// Nil for `auto`.
    package var changeHistoryBytes: Int?

    package init(_ reader: SettingsReader) {
        limit = reader.value(
            .maxMemory,
            "auto, off, or a size of at least 64MiB (67.2MB), such as 4GiB"
        ) { text in
            if let named = ["auto": Limit.automatic, "off": .none, "0": .none][text.lowercased()] {
                return named
            }
            return SettingsText.size(text).flatMap {
                $0 >= KraftConfiguration.memoryMinimumBytes ? .bytes($0) : nil
            }
        }
        evicts = reader.choice(.whenFull, ["refuse": false, "evict": true])
        if limit == .none, evicts {
            reader.refuse(.whenFull, "evict needs a limit, but max-memory is off")
        }
        guard reader.text(.changeHistoryBytes)?.lowercased() != "auto" else { return }
        changeHistoryBytes = reader.optional(
            .changeHistoryBytes, "auto, or a size of at least 64KiB, such as 128MiB"
        ) { text in
            SettingsText.size(text).flatMap { $0 >= 64 << 10 ? $0 : nil }
        }
        if let size = changeHistoryBytes, let limitBytes, size > limitBytes / 4 {
            reader.refuse(
                .changeHistoryBytes,
                "\(size) is more than a quarter of max-memory, which is \(limitBytes)")
        }
    }

    /// Also tunes the process's allocator.
    package func apply(to configuration: inout KraftConfiguration) {
        configuration.evicts = evicts
        configuration.changeHistoryBytes = changeHistoryBytes
        // Tune the allocator to hold little free memory, and to reserve few addresses if they are
        // limited.
        ProcessMemory.keepLittle()
        if MemorySettings.addressLimit(MemorySettings.read) != nil { ProcessMemory.saveAddresses() }
        configuration.maxMemoryBytes = limitBytes
    }

    /// The limit on this machine; nil if it is off.
    var limitBytes: Int? {
        switch limit {
        case .none: nil
        case .bytes(let size): size
        case .automatic: MemorySettings.automaticLimitBytes
        }
    }

    package static var automaticLimitBytes: Int {
        share(ofMachine: Int(clamping: ProcessInfo.processInfo.physicalMemory), read: read)
    }

    private static func read(_ path: String) -> String? {
        try? String(contentsOfFile: path, encoding: .utf8)
    }

    /// The default limit: 80 % of the machine's or the cgroup's memory. If the process has a limit
    /// on its address space, it is at most half of that, because memory that is only reserved
    /// counts there too.
    ///
    /// - `read`: returns the text of a file.
    package static func share(ofMachine machineBytes: Int, read: (String) -> String?) -> Int {
        var sizes = [machineBytes]
        for line in read("/proc/self/cgroup")?.split(separator: "\n") ?? [] {
            let parts = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard parts.count == 3, parts[1].isEmpty || parts[1].contains("memory") else {
                continue
            }
            // A line without controller names is of cgroup v2, and any other line is of v1.
            let (root, file) =
                parts[1].isEmpty ? ("", "memory.max") : ("/memory", "memory.limit_in_bytes")
            // The limits of all ancestors count, and a container sees its own cgroup as the root.
            let folders = parts[2].split(separator: "/")
            for depth in 0...folders.count {
                let path =
                    ["/sys/fs/cgroup" + root] + folders.prefix(depth).map(String.init) + [file]
                let text = read(path.joined(separator: "/"))
                if let size = text.flatMap({ Int($0.prefix { $0.isNumber }) }) {
                    sizes.append(size)
                }
            }
        }
        sizes = sizes.map { $0 / 5 * 4 }
        if let addresses = addressLimit(read) {
            // Threads reserve addresses for their stacks and heaps.
            sizes.append(min(addresses / 2, addresses - 512 << 20))
        }
        return max(KraftConfiguration.memoryMinimumBytes, sizes.min() ?? 0)
    }

    private static func addressLimit(_ read: (String) -> String?) -> Int? {
        read("/proc/self/limits")?.split(separator: "\n")
            .filter { $0.hasPrefix("Max address space") || $0.hasPrefix("Max data size") }
            .compactMap { $0.split(separator: " ").dropFirst(3).first.flatMap { Int($0) } }.min()
    }
}

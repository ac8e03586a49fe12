import Foundation
import KraftLoop
import KraftMultiRaft

/// The settings of `kraft-node run` for its memory.
struct MemorySettings: Equatable {
    enum Limit: Equatable {
        /// A safe share of what the system allows.
        case automatic
        case none
        case bytes(Int)
    }

    var limit: Limit
    var evicts: Bool

    init(_ reader: SettingsReader) throws(SettingsError) {
        limit = try reader.value(
            .maxMemory, default: "auto",
            "auto, off, or a size of at least 64MiB (67.2MB), such as 4GiB"
        ) { text in
            if let named = ["auto": Limit.automatic, "off": .none, "0": .none][text.lowercased()] {
                return named
            }
            return MemorySettings.size(text).flatMap {
                $0 >= KraftConfiguration.memoryMinimumBytes ? .bytes($0) : nil
            }
        }
        evicts = try reader.value(.whenFull, default: "refuse", "refuse or evict") {
            ["refuse": false, "evict": true][$0.lowercased()]
        }
        guard limit != .none || !evicts else {
            throw SettingsError("when-full: evict needs a limit, but max-memory is off")
        }
    }

    func apply(to configuration: inout KraftConfiguration) {
        configuration.evicts = evicts
        let read = { (path: String) in try? String(contentsOfFile: path, encoding: .utf8) }
        if MemorySettings.addressLimit(read) != nil { ProcessMemory.saveAddresses() }
        switch limit {
        case .none: break
        case .bytes(let size): configuration.maxMemoryBytes = size
        case .automatic:
            let machine = Int(clamping: ProcessInfo.processInfo.physicalMemory)
            configuration.maxMemoryBytes = MemorySettings.share(ofMachine: machine, read: read)
        }
    }

    /// A number of bytes, or of a unit. `MB` is 1,000,000 bytes. `MiB` and `Mi` are 1,048,576, and so is `M`, as for
    /// Docker and systemd.
    static func size(_ text: String) -> Int? {
        let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        let unit = text.dropFirst(digits.count).drop { $0 == " " }.lowercased()
        var factors: [String: Double] = ["": 1, "b": 1]
        for (place, letter) in ["k", "m", "g", "t"].enumerated() {
            for end in ["", "i", "ib"] { factors[letter + end] = pow(1_024, Double(place + 1)) }
            factors[letter + "b"] = pow(1_000, Double(place + 1))
        }
        guard let number = Double(digits), let factor = factors[unit], number * factor < 1e18 else {
            return nil
        }
        return Int(number * factor)
    }

    /// The default limit: 80 % of the machine or the cgroup, or half of the process's limits on addresses, which also
    /// count what is only reserved.
    ///
    /// - `read`: returns the text of a file.
    static func share(ofMachine machineBytes: Int, read: (String) -> String?) -> Int {
        var sizes = [machineBytes]
        for line in read("/proc/self/cgroup")?.split(separator: "\n") ?? [] {
            let parts = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard parts.count == 3, parts[1].isEmpty || parts[1].contains("memory") else {
                continue
            }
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

import Testing

@testable import KraftSettings

@Suite struct MemorySettingsTests {
    private func read(_ size: String?, _ mode: String? = nil) throws -> MemorySettings {
        let layer = SettingsLayer(flags: [(.maxMemory, size), (.whenFull, mode)])
        let reader = SettingsReader(layers: [layer])
        let settings = MemorySettings(reader)
        try reader.finish()
        return settings
    }

    @Test(arguments: [
        ("134217728", 128 << 20), ("128MiB", 128 << 20), ("128 mib", 128 << 20),
        ("128Mi", 128 << 20),
        ("128m", 128 << 20), ("128MB", 128_000_000), ("1.5GiB", 3 << 29), ("2gb", 2_000_000_000),
    ])
    func `sizes are read as people write them`(text: String, size: Int) throws {
        #expect(try read(text).limit == .bytes(size))
    }

    @Test(arguments: [
        "512", "-1GB", "1e9", "1,5GB", "GB", "80%", "99999999999999999999TB", "1.2.3G",
    ])
    func `other texts are refused by name`(text: String) {
        let error = #expect(throws: SettingsError.self) { try read(text) }
        #expect(error?.description.hasPrefix("max-memory (--max-memory): '\(text)'") == true)
    }

    @Test func `the history of changes has a size that fits the memory`() throws {
        func history(_ text: String?) throws -> Int? {
            let layer = SettingsLayer(flags: [(.maxMemory, "1GiB"), (.changeHistoryBytes, text)])
            let reader = SettingsReader(layers: [layer])
            let settings = MemorySettings(reader)
            try reader.finish()
            return settings.changeHistoryBytes
        }
        #expect(
            try [nil, "Auto", "64KiB", "256MiB"].map(history) == [nil, nil, 65_536, 268_435_456])
        for text in ["0", "32", "-1MiB", "much", "257MiB"] {
            let error = #expect(throws: SettingsError.self) { try history(text) }
            #expect(error?.description.hasPrefix("change-history-bytes") == true)
        }
    }

    @Test func `evicting needs a limit`() throws {
        #expect(try read(nil, "evict").limit == .automatic && read("off").limit == .none)
        #expect(throws: SettingsError.self) { try read("off", "evict") }
    }

    @Test func `the default is a share of the tightest limit`() {
        func share(_ files: [String: String]) -> Int {
            MemorySettings.share(ofMachine: 10_000 << 20) { files[$0] } >> 20
        }
        #expect(share([:]) == 8_000)
        #expect(
            share([
                "/proc/self/cgroup": "0::/pods/one\n",
                "/sys/fs/cgroup/pods/one/memory.max": "max\n",
                "/sys/fs/cgroup/pods/memory.max": "\(1_000 << 20)\n",
            ]) == 800)
        #expect(
            share([
                "/proc/self/cgroup": "5:cpu:/x\n4:memory:/docker/1\n",
                "/sys/fs/cgroup/memory/memory.limit_in_bytes": "\(500 << 20)\n",
            ]) == 400)
        #expect(
            share([
                "/proc/self/limits": "Max data size   unlimited  unlimited  bytes\n"
                    + "Max address space   \(2_000 << 20)  unlimited  bytes\n"
            ]) == 1_000)
    }
}

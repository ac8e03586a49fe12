import Foundation
import KraftKeyValue
import KraftMultiRaft
import Testing

/// A file system of its own, in memory. Only where this process may mount one.
private struct SmallDisk {
    let path: String

    static let isPossible: Bool = {
        guard let disk = try? SmallDisk(sizeMebibytes: 1) else { return false }
        disk.remove()
        return true
    }()

    init(sizeMebibytes size: Int) throws {
        path =
            FileManager.default.temporaryDirectory.appending(
                path: "kraft-disk-\(UUID().uuidString)"
            )
            .path
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        do {
            try SmallDisk.run("mount", "-t", "tmpfs", "-o", "size=\(size)m", "tmpfs", path)
        } catch {
            try? FileManager.default.removeItem(atPath: path)
            throw error
        }
    }

    func remove() {
        try? SmallDisk.run("umount", "-l", path)
        try? FileManager.default.removeItem(atPath: path)
    }

    private static func run(_ arguments: String...) throws {
        let process = Process()
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = arguments
        process.standardError = FileHandle.nullDevice
        try process.run()
        process.waitUntilExit()
        guard process.terminationStatus == 0 else { throw CocoaError(.fileWriteNoPermission) }
    }

    private var foreign: String { path + "/foreign" }

    /// Others fill it to the last byte.
    func fill() {
        if !FileManager.default.fileExists(atPath: foreign) {
            _ = FileManager.default.createFile(atPath: foreign, contents: nil)
        }
        guard let file = FileHandle(forWritingAtPath: foreign) else { return }
        _ = try? file.seekToEnd()
        for size in [1 << 20, 4_096] {
            let zeros = Data(count: size)
            while (try? file.write(contentsOf: zeros)) != nil {}
        }
        try? file.close()
    }

    /// They give so much back.
    func free(_ byteCount: UInt64) throws {
        let file = try #require(FileHandle(forWritingAtPath: foreign))
        let size = try file.seekToEnd()
        try file.truncate(atOffset: size > byteCount ? size - byteCount : 0)
        try file.close()
    }
}

@Suite("Nodes on small disks", .enabled(if: SmallDisk.isPossible), .hangLimit)
struct SmallDiskTests {
    /// A full disk refuses at once; what takes long is only a busy machine.
    private func put(_ number: Int, in group: Group<KeyValueStore>) async -> Bool {
        guard let key = KeyValueStore.Key("k\(number % 4)") else { return false }
        let value = [UInt8](repeating: UInt8(truncatingIfNeeded: number), count: 100_000)
        return (try? await group.propose(.put(key, value: value), timeout: .seconds(10))) != nil
    }

    @Test(
        "a disk of 48 MiB that was full to the last byte needs less space than a log segment",
        arguments: [false, true])
    func recovers(isRestarted: Bool) async throws {
        let disk = try SmallDisk(sizeMebibytes: 48)
        defer { disk.remove() }
        try await TestCluster.with(nodes: 1) { cluster in
            func start() async throws -> Group<KeyValueStore> {
                let node = try await cluster.start(1) {
                    $0.dataDirectory = disk.path + "/data"
                    $0.log.segmentSizeBytes = 32 << 20
                }
                return try await node.createGroup("g") { KeyValueStore() }
            }
            var group = try await start()
            // Far more than there is room for: the log gives way by itself. While it waits for its next
            // segment, a write is refused, and taken a moment later.
            func putAll() async throws {
                for number in 0..<600 {
                    try await eventually("write \(number) is taken") {
                        await put(number, in: group)
                    }
                }
            }
            try await putAll()
            var refused = 0
            for number in 0..<600 where refused < 5 {
                // Each time, because the node may have deleted an old snapshot or segment since.
                disk.fill()
                if await !put(number, in: group) { refused += 1 }
            }
            #expect(refused == 5)
            if isRestarted {
                await cluster.stop(1)
                group = try await start()
                #expect(await !put(1, in: group))
            }
            try disk.free(2 << 20)
            try await eventually("writes are taken again") { await put(2, in: group) }
            try await putAll()
        }
    }
}

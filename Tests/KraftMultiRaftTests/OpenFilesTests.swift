import Foundation
import KraftKeyValue
import KraftLoop
import KraftMultiRaft
import Testing

/// Each test runs in a process of its own, because it takes all file descriptors.
@Suite("A program that runs out of file descriptors", .serialized, .hangLimit)
struct OpenFilesTests {
    /// Leaves 250 descriptors free, however many the process has inherited from tests that run beside it.
    private static let limit = rlim_t(
        (Int32(0)...).lazy.filter { fcntl($0, F_GETFD) < 0 }.dropFirst(250).first { _ in true }!)

    private static func setLimit(_ count: rlim_t) {
        #if canImport(Glibc)
            let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        #else
            let resource = RLIMIT_NOFILE
        #endif
        var limits = rlimit()
        #expect(getrlimit(resource, &limits) == 0)
        limits.rlim_cur = count
        #expect(setrlimit(resource, &limits) == 0)
    }

    /// Opens files until there is no descriptor left.
    private static func takeAll() -> [Int32] {
        var taken: [Int32] = []
        while case let file = open("/dev/null", O_RDONLY), file >= 0 { taken.append(file) }
        return taken
    }

    /// A node that needs another segment for every few writes.
    private static func start(
        _ cluster: TestCluster
    ) async throws -> (KraftMultiRaft, Group<KeyValueStore>) {
        try DispatchTrap.watch(leaving: cluster.folder)
        let kraft = try await cluster.start(1) {
            $0.log.segmentSizeBytes = 64 << 10
            $0.limits.commandSizeBytes = 16 << 10
            $0.clientListen = "127.0.0.1:0"
        }
        let group = try await kraft.createGroup("g") { KeyValueStore() }
        _ = try await group.read(.size)
        // The runtime's first timer needs descriptors.
        try await Task.sleep(for: .milliseconds(1))
        return (kraft, group)
    }

    private static func put(_ number: Int) throws -> KeyValueStore.Command {
        .put(
            try #require(KeyValueStore.Key("\(number)")), value: .init(repeating: 7, count: 12_000))
    }

    @Test func `the log and snapshots go on while the program holds all it can get`() async {
        await DispatchTrap.repeating {
            await #expect(processExitsWith: .success, observing: [\.standardOutputContent]) {
                try await OpenFilesTests.writeBesideProgram()
            }
        }
    }

    private static func writeBesideProgram() async throws {
        setLimit(limit)
        try await TestCluster.with(nodes: 1) { cluster in
            let (kraft, group) = try await start(cluster)
            let taken = takeAll()
            defer { for file in taken { close(file) } }
            for number in 0..<60 { _ = try await group.propose(put(number)) }
            _ = try await kraft.snapshot(of: "g")
        }
    }

    @Test func `a log that can open nothing waits, and loses nothing`() async {
        await DispatchTrap.repeating {
            await #expect(processExitsWith: .success, observing: [\.standardOutputContent]) {
                try await OpenFilesTests.writeWithoutFiles()
            }
        }
    }

    private static func writeWithoutFiles() async throws {
        setLimit(limit)
        try await TestCluster.with(nodes: 1) { cluster in
            var (kraft, group) = try await start(cluster)
            // Below the numbers of the spare descriptors, too.
            setLimit(3)
            var count = 0
            var failure: KraftError?
            while count < 60, failure == nil {
                do {
                    _ = try await group.propose(put(count), timeout: .milliseconds(500))
                    count += 1
                } catch let error as KraftError {
                    failure = error
                }
            }
            setLimit(limit)
            #expect(failure != nil)
            try #require(await !kraft.status().isFenced)
            for number in count..<60 { _ = try await group.propose(put(number)) }

            await cluster.stop(1)
            (kraft, group) = try await start(cluster)
            guard case .size(let keyCount, _) = try await group.read(.size) else {
                throw CancellationError()
            }
            #expect(keyCount == 60)
        }
    }

    @Test func `clients leave descriptors to the program`() async {
        await DispatchTrap.repeating {
            await #expect(processExitsWith: .success, observing: [\.standardOutputContent]) {
                try await OpenFilesTests.meetCrowd()
            }
        }
    }

    private static func meetCrowd() async throws {
        setLimit(limit)
        try await TestCluster.with(nodes: 1) { cluster in
            let (kraft, _) = try await start(cluster)
            _ = try await kraft.keyspace("accounts", .hash(groups: 1)) { Accounts() }
            let port = try #require(kraft.clientAddress.flatMap { NetworkAddress($0) }).port
            // The node would need as many again.
            let clients = (0..<140).map { _ in socket(AF_INET, Platform.streamSocketType, 0) }
            defer { for client in clients { close(client) } }
            for client in clients { try #require(dial(client, port)) }
            func isClosed(_ client: Int32) -> Bool {
                var byte: UInt8 = 0
                return recv(client, &byte, 1, Int32(MSG_DONTWAIT)) == 0
            }
            try await eventually("the last client is turned away") { isClosed(clients[139]) }
            #expect(!isClosed(clients[0]))
            let taken = takeAll()
            for file in taken { close(file) }
            #expect(taken.count >= 16)
        }
    }

    private static func dial(_ client: Int32, _ port: UInt16) -> Bool {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr = in_addr(s_addr: UInt32(0x7F00_0001).bigEndian)
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(client, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }
}

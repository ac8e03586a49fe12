import Foundation
import KraftLoop
import KraftMultiRaft
import Logging
import Testing

/// Traps when it is told to, until it is fixed.
private struct Fragile: SumMachine {
    enum Command: Codable, BinaryCodable {
        case add(Int64)
        case explode
        case recurse
        case beKilled
    }
    /// Whether this process has the fixed version.
    static let isFixed = Flag()
    var sum: Int64 = 0

    mutating func apply(_ command: Command, at context: ApplyContext) -> Int64 {
        switch command {
        case .add(let number): sum += number
        case .explode: precondition(Fragile.isFixed.isSet, "a bug")
        case .recurse: if !Fragile.isFixed.isSet { sum = Fragile.deepen(sum) }
        case .beKilled: if !Fragile.isFixed.isSet { kill(getpid(), SIGKILL) }
        }
        return sum
    }

    @inline(never)
    private static func deepen(_ number: Int64) -> Int64 {
        number == .max ? 0 : deepen(number + 1) &+ deepen(number &+ 2)
    }
}

private struct FragileOffLoop: SumMachine {
    static var appliesOffLoop: Bool { true }
    var sum: Int64 = 0

    mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 {
        precondition(command > 0, "a bug")
        sum += command
        return sum
    }
}

/// Seems large, so that a worker splits it.
private struct FragileInSplits: SumMachine, CopyDivisibleStateMachine {
    var sum: Int64 = 0
    var stateSize: StateSize? { StateSize(keyCount: 100_000, byteCount: 100) }

    mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 { sum }
    mutating func absorb(_ part: FragileInSplits) {}
    mutating func split(off part: KeyPart) -> FragileInSplits {
        precondition(part.isEmpty, "a bug")
        return self
    }
}

/// A child of the test process runs a node until that traps. The test goes on with its folder.
@Suite("Real processes that trap while they apply", .serialized, .hangLimit)
struct TrapTests {
    private static func folder(of process: Int32) -> String { TestFolder.path("trap-\(process)") }

    private static func start(_ folder: String, machines: MachineProvider? = nil) async throws
        -> KraftMultiRaft
    {
        var configuration = KraftConfiguration(
            node: 1, dataDirectory: folder, listen: "127.0.0.1:0", peers: [:])
        configuration.log.segmentSizeBytes = 8 << 20
        if let machines { configuration.machines = machines }
        configuration.logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let kraft = try KraftMultiRaft(configuration)
        try await kraft.start()
        return kraft
    }

    /// Writes to two groups. The last command ends the process.
    private static func die(by last: Fragile.Command) async {
        do {
            let kraft = try await start(folder(of: getppid()))
            let sound = try await kraft.createGroup("sound") { Fragile() }
            let fragile = try await kraft.createGroup("fragile") { Fragile() }
            for _ in 0..<5 {
                _ = try await sound.propose(.add(1))
                _ = try await fragile.propose(.add(1))
            }
            _ = try await fragile.propose(last)
        } catch {}
        exit(0)
    }

    /// Goes on with the child's folder.
    private func withFolder(_ body: (String) async throws -> Void) async throws {
        let folder = TrapTests.folder(of: getpid())
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await body(folder)
    }

    /// Expects that one group has halted, and that the other one serves.
    private func expectHalted(_ kraft: KraftMultiRaft, at command: String) async throws {
        let sound = try await kraft.createGroup("sound") { Fragile() }
        _ = try await kraft.createGroup("fragile") { Fragile() }
        #expect(try await sound.propose(.add(1)) >= 6)
        try await eventually("the command is named") {
            try await kraft.status(of: "fragile").halt?.command == command
        }
        let status = try await kraft.status(of: "fragile")
        #expect(status.state == .halted && status.halt?.cause == .trapped)
        #expect(status.halt?.index == status.lastIndex)
        #expect(status.faultReason?.contains(command) == true)
    }

    @Test("After a trap the node starts without that group, and says at which command")
    func trap() async throws {
        try await withFolder { folder in
            await #expect(processExitsWith: .failure) { await TrapTests.die(by: .explode) }
            for _ in 0..<2 {
                let kraft = try await TrapTests.start(folder)
                try await expectHalted(kraft, at: "Command.explode of Fragile")
                await kraft.shutdown()
            }
            Fragile.isFixed.set()
            let kraft = try await TrapTests.start(folder)
            let fragile = try await kraft.createGroup("fragile") { Fragile() }
            try await kraft.startGroup("fragile")
            #expect(try await fragile.propose(.add(1)) == 6)
            await kraft.shutdown()
        }
    }

    @Test("A trap on a worker stops only its group, too")
    func onWorker() async throws {
        try await withFolder { folder in
            await #expect(processExitsWith: .failure) {
                let kraft = try await TrapTests.start(TrapTests.folder(of: getppid()))
                let group = try await kraft.createGroup("g") { FragileOffLoop() }
                for command: Int64 in [1, 0] { _ = try await group.propose(command) }
            }
            let kraft = try await TrapTests.start(folder)
            _ = try await kraft.createGroup("g") { FragileOffLoop() }
            let status = try await kraft.status(of: "g")
            #expect(status.halt?.cause == .trapped && status.halt?.index == LogIndex(3))
            await kraft.shutdown()
        }
    }

    @Test("So does a trap in a split that a worker prepares")
    func inSplit() async throws {
        try await withFolder { folder in
            await #expect(processExitsWith: .failure) {
                let kraft = try await TrapTests.start(
                    TrapTests.folder(of: getppid()),
                    machines: MachineProvider { _ in FragileInSplits() })
                _ = try await kraft.createGroup("g") { FragileInSplits() }
                try await kraft.own(KeyPart(allOf: .key), by: "g")
                try await kraft.split("g", at: "m").finished()
            }
            let kraft = try await TrapTests.start(folder)
            _ = try await kraft.createGroup("g") { FragileInSplits() }
            #expect(try await kraft.status(of: "g").halt?.cause == .trapped)
            await kraft.shutdown()
        }
    }

    @Test("A full stack is a trap, too")
    func recursion() async throws {
        try await withFolder { folder in
            await #expect(processExitsWith: .failure) { await TrapTests.die(by: .recurse) }
            let kraft = try await TrapTests.start(folder)
            try await expectHalted(kraft, at: "Command.recurse of Fragile")
            await kraft.shutdown()
        }
    }

    @Test("A process that is killed while it applies has not trapped")
    func killed() async throws {
        try await withFolder { folder in
            await #expect(processExitsWith: .signal(SIGKILL)) {
                await TrapTests.die(by: .beKilled)
            }
            Fragile.isFixed.set()
            let kraft = try await TrapTests.start(folder)
            let fragile = try await kraft.createGroup("fragile") { Fragile() }
            #expect(try await fragile.propose(.add(1)) == 6)
            await kraft.shutdown()
        }
    }
}

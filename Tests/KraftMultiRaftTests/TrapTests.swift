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
private struct FragileInSplits: SumMachine, SplittableStateMachine, BuiltInStateMachine {
    static let dividesAsCopy = true
    var sum: Int64 = 0
    var stateSize: StateSize? { StateSize(keyCount: 100_000, byteCount: 100) }

    mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 { sum }
    mutating func absorb(_ part: FragileInSplits) {}
    mutating func split(off part: KeyPart) -> FragileInSplits {
        precondition(part.isEmpty, "a bug")
        return self
    }
}

/// A record whose decoder traps, until it is fixed.
private struct Brittle: BinaryCodable {
    static let isFixed = Flag()

    init() {}
    init(from reader: inout ByteReader) { precondition(Brittle.isFixed.isSet, "a bug") }
    func encode(into writer: inout ByteWriter) {}
}

private struct BrittleRecords: RecordStateMachine {
    var records = Records<Brittle>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Bool {
        records[key] = Brittle()
        return true
    }
    func answer(_ key: String) -> Bool { records[key] != nil }
}

/// Traps at the key "bomb".
private struct FragileRecords: RecordStateMachine {
    var records = Records<Int>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Int {
        precondition(key != "bomb", "a bug")
        records[key, default: 0] += 1
        return records[key, default: 0]
    }
    func answer(_ key: String) -> Int? { records[key] }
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

    private static func openFragile(in folder: String) async throws
        -> (kraft: KraftMultiRaft, keys: Keyspace<FragileRecords>)
    {
        let kraft = try await start(folder)
        return (kraft, try await kraft.keyspace("k", .hash(groups: 1)) { FragileRecords() })
    }

    @Test("A trap in a trial stores nothing, and the next such command halts the group")
    func inTrial() async throws {
        try await withFolder { folder in
            for isTried in [true, false] {
                await #expect(processExitsWith: .failure) {
                    let (_, keys) = try await TrapTests.openFragile(
                        in: TrapTests.folder(of: getppid()))
                    for key in ["ada", "bomb"] { _ = try await keys.propose(key) }
                }
                let (kraft, keys) = try await TrapTests.openFragile(in: folder)
                if isTried { #expect(try await keys.read("ada") == 1) }
                #expect(try await kraft.status(of: "k.1").halt?.cause == (isTried ? nil : .trapped))
                await kraft.shutdown()
            }
        }
    }

    @Test("A trap in a split that a worker prepares stops only its group")
    func inSplit() async throws {
        try await withFolder { folder in
            await #expect(processExitsWith: .failure) {
                let kraft = try await TrapTests.start(
                    TrapTests.folder(of: getppid()),
                    machines: MachineProvider { _ in FragileInSplits() })
                _ = try await kraft.createGroup("g") { FragileInSplits() }
                try await kraft.own(KeyPart(allOf: .key), by: "g")
                try await kraft.beginSplit("g", at: "m").finished()
            }
            let kraft = try await TrapTests.start(folder)
            _ = try await kraft.createGroup("g") { FragileInSplits() }
            #expect(try await kraft.status(of: "g").halt?.cause == .trapped)
            await kraft.shutdown()
        }
    }

    private static func openBrittle(in folder: String) async throws
        -> (kraft: KraftMultiRaft, keys: Keyspace<BrittleRecords>)
    {
        let kraft = try await start(folder)
        return (kraft, try await kraft.keyspace("k", .range(borders: ["m"])) { BrittleRecords() })
    }

    @Test(
        "A decoder that traps at a snapshot costs one group, until it is fixed",
        arguments: [true, false])
    func inDecoder(isAnotherBuild: Bool) async throws {
        Brittle.isFixed.set()
        try await withFolder { folder in
            var (kraft, keys) = try await TrapTests.openBrittle(in: folder)
            _ = try await keys.propose("ada")
            _ = try await kraft.snapshot(of: "k.1")
            await kraft.shutdown()
            await #expect(processExitsWith: .failure) {
                _ = try? await TrapTests.openBrittle(in: TrapTests.folder(of: getppid()))
            }
            await #expect(processExitsWith: .success) {
                let (kraft, keys) = try await TrapTests.openBrittle(
                    in: TrapTests.folder(of: getppid()))
                #expect(try await keys.read("zoe") == false)
                #expect(try await kraft.status(of: "k.1").state == .unrestored)
                await kraft.shutdown()
            }
            if isAnotherBuild {
                // The eighth number of the file has the stamp of the build that trapped.
                var note = try Data(contentsOf: URL(filePath: folder + "/traps"))
                #expect(executableStamp != 0)
                note[7 * 8] ^= 1
                try note.write(to: URL(filePath: folder + "/traps"))
            }
            (kraft, keys) = try await TrapTests.openBrittle(in: folder)
            if !isAnotherBuild { try await kraft.startGroup("k.1") }
            #expect(try await keys.read("ada", timeout: .seconds(60)))
            await kraft.shutdown()
        }
    }

    @Test("A decoder that traps at moving keys halts the group that gives them")
    func inMerge() async throws {
        Brittle.isFixed.set()
        try await withFolder { folder in
            await #expect(processExitsWith: .failure) {
                let (kraft, keys) = try await TrapTests.openBrittle(
                    in: TrapTests.folder(of: getppid()))
                _ = try await keys.propose("zoe")
                try await kraft.cluster.merge("k.2", into: "k.1").wait()
            }
            let (kraft, keys) = try await TrapTests.openBrittle(in: folder)
            #expect(try await kraft.status(of: "k.2").halt?.cause == .trapped)
            try await kraft.startGroup("k.2")
            #expect(try await keys.read("zoe", timeout: .seconds(60)))
            await kraft.shutdown()
        }
    }

    @Test func `a decoder that traps while a snapshot is written ends only one process`()
        async throws
    {
        try await withFolder { _ in
            await #expect(processExitsWith: .failure) {
                let (kraft, keys) = try await TrapTests.openBrittle(
                    in: TrapTests.folder(of: getppid()))
                _ = try await keys.propose("ada")
                _ = try? await kraft.snapshot(of: "k.1")
            }
            await #expect(processExitsWith: .success) {
                let (kraft, keys) = try await TrapTests.openBrittle(
                    in: TrapTests.folder(of: getppid()))
                #expect(try await keys.read("ada", timeout: .seconds(60)))
                _ = try await kraft.snapshot(of: "k.1")
                await kraft.shutdown()
            }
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

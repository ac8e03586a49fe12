import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit

/// The state machine of all groups in a `PlanRun`, because a simulation has only one type of them: either the
/// directory, or the commands in one part of the keyspace.
struct ClusterMachine: SplittableStateMachine {
    /// Nil in the groups of the keyspace.
    private(set) var directory: Directory?
    private(set) var log = AuditLog()

    enum Command {
        /// - `number`: no two commands may be equal.
        case arrange(DirectoryCommand, number: UInt64)
        case write(AuditLog.Command)
    }

    enum Reply {
        case arranged(DirectoryReply)
        case written
    }

    enum Query: Sendable {
        case directory
        case contains(UInt64)
    }

    enum Answer: Sendable {
        case directory(Directory)
        case contains(Bool)
    }

    init(isDirectory: Bool) { directory = isDirectory ? Directory() : nil }

    mutating func apply(_ command: Command, at context: ApplyContext) -> Reply {
        switch command {
        case .arrange(let order, _):
            guard let reply = directory?.apply(order) else {
                preconditionFailure("an order for the directory in another group")
            }
            return .arranged(reply)
        case .write(let command):
            _ = log.apply(command, at: context)
            return .written
        }
    }

    func answer(_ query: Query) -> Answer {
        switch query {
        case .directory: .directory(directory ?? Directory())
        case .contains(let id): .contains(log.answer(.contains(id)) == .contains(true))
        }
    }

    func digest() -> UInt64 { directory?.digest() ?? log.digest() }

    // MARK: Splits

    mutating func split(off part: KeyPart) -> ClusterMachine {
        var other = ClusterMachine(isDirectory: false)
        other.log = log.split(off: part)
        return other
    }

    mutating func absorb(_ part: ClusterMachine) { log.absorb(part.log) }
}

// MARK: Bytes

extension ClusterMachine: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(UInt8(directory == nil ? 0 : 1))
        if let directory { directory.encode(into: &writer) } else { log.encode(into: &writer) }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        if try reader.read(UInt8.self) == 1 {
            directory = try Directory(from: &reader)
        } else {
            log = try AuditLog(from: &reader)
        }
    }
}

extension ClusterMachine.Command: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        switch self {
        case .arrange(let order, let number):
            writer.write(UInt8(1))
            writer.write(number)
            order.encode(into: &writer)
        case .write(let command):
            writer.write(UInt8(0))
            command.encode(into: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        if try reader.read(UInt8.self) == 1 {
            let number = try reader.read(UInt64.self)
            self = .arrange(try DirectoryCommand(from: &reader), number: number)
        } else {
            self = .write(try AuditLog.Command(from: &reader))
        }
    }
}

extension ClusterMachine.Reply: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        guard case .arranged(let reply) = self else { return writer.write(UInt8(0)) }
        writer.write(UInt8(1))
        reply.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let isArranged = try reader.read(UInt8.self) == 1
        self = isArranged ? .arranged(try DirectoryReply(from: &reader)) : .written
    }
}

extension ClusterMachine: ConductedMachine {
    /// A command of the log stands for so much data.
    private static let commandSize = StateSize(keyCount: 500, byteCount: 128)

    static var directoryQuery: Query { .directory }

    static func command(_ command: DirectoryCommand, number: UInt64) -> Command {
        .arrange(command, number: number)
    }

    static func directoryReply(_ reply: Reply) -> DirectoryReply? {
        if case .arranged(let reply) = reply { reply } else { nil }
    }

    var stateSize: StateSize? {
        let (count, each) = (log.ids.count, ClusterMachine.commandSize)
        return StateSize(keyCount: count * each.keyCount, byteCount: count * each.byteCount)
    }

    func middle(of part: KeyPart) -> [UInt8]? {
        let keys = keys(in: part)
        return keys.count > 1 ? keys[keys.count / 2] : nil
    }

    func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        let step = max(1, byteCount / ClusterMachine.commandSize.byteCount)
        return keys(in: part).enumerated().filter { ($0.offset + 1) % step == 0 }.map(\.element)
    }

    /// Ascending.
    private func keys(in part: KeyPart) -> [[UInt8]] {
        log.ids.sorted().map(AuditLog.key(of:)).filter { part.contains($0) }
    }
}

import Foundation
import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Cuts of many groups, and the steps of a restore")
struct CutTests {
    private let all = KeyPart(allOf: .key)
    private let plan = RestorePlan(backup: 7, attempt: 1)

    private func mark(
        _ number: UInt64, _ descriptor: Descriptor? = nil, _ phase: Restoration.Phase? = nil,
        backup: UInt64 = 7, digest: UInt64 = 0
    ) throws -> BackupMark {
        BackupMark(
            name: try #require(GroupName("g\(number)")), id: GroupID(number), term: Term(1),
            appliedIndex: LogIndex(3), commandCount: 0,
            descriptor: descriptor ?? Descriptor(owned: all, epoch: .first),
            restoration: phase.map { Restoration(backup: backup, phase: $0) }, pieceSizeBytes: 100,
            digest: digest, isEmpty: digest == 0)
    }

    @Test func `keys on their way count once, and only if the receiver is in the cut`() throws {
        let upper = try #require(KeyPart(.key, from: [0x6D]))
        var giver = Descriptor(owned: all, epoch: .first)
        var receiver = Descriptor(owned: KeyPart(noneOf: .key), epoch: .first)
        let before = giver
        try giver.give(upper, by: GroupID(1), at: .first, to: GroupID(2), at: .first, version: 1)
        #expect(Cut([try mark(1, giver), try mark(2, receiver)]).gap == nil)
        #expect(Cut([try mark(1, giver)]).gap?.hasPrefix("no group") == true)

        let id = try #require(giver.outgoing?.id)
        _ = try receiver.stage(0, of: id, stream: Term(1), at: .first)
        _ = receiver.absorb(
            upper, id, stream: Term(1), pieceCount: 1, version: 1, index: LogIndex(2), at: .first)
        #expect(Cut([try mark(1, giver), try mark(2, receiver)]).gap == nil)
        #expect(Cut([try mark(1, before), try mark(2, receiver)]).gap?.hasPrefix("two") == true)
    }

    @Test func `all groups are closed before one is loaded, and whole before one is opened`() throws
    {
        let (new, closed) = (try mark(1), try mark(2, nil, .loading(attempt: 1, pieceCount: 0)))
        let whole = try mark(3, nil, .whole, digest: 5)
        let open = try mark(4, nil, .open(digest: 5), digest: 6)
        #expect(plan.step([new, closed, whole]) == .close([new]))
        #expect(plan.step([closed, whole]) == .load([closed]))
        #expect(plan.step([whole, open]) == .open([whole]))
    }

    @Test func `what another attempt or backup has loaded is loaded anew`() throws {
        let marks = [
            try mark(1, nil, .loading(attempt: 2, pieceCount: 0)),
            try mark(2, nil, .loading(attempt: 1, pieceCount: 3), digest: 5),
            try mark(3, nil, .whole, backup: 8, digest: 5),
        ]
        #expect(plan.step(marks) == .close(marks))
    }

    @Test func `a group with data is never closed, and the others serve again`() throws {
        let closed = try mark(1, nil, .loading(attempt: 1, pieceCount: 0))
        for used in [
            try mark(2, digest: 5), try mark(2, nil, .open(digest: 5), backup: 8, digest: 5),
        ] {
            #expect(plan.step([closed, used]) == .refuse(used: used.name, cancel: [closed]))
            #expect(plan.closing(used) == nil)
        }
    }

    @Test func `a restore that is over can be repeated until clients have written`() throws {
        let (same, changed) = (
            try mark(1, nil, .open(digest: 5), digest: 5),
            try mark(2, nil, .open(digest: 5), digest: 6)
        )
        #expect(plan.step([same]) == .open([]))
        #expect(plan.step([same, changed]) == .refuse(used: changed.name, cancel: []))
        #expect(plan.step([same, changed], isOpening: true) == .open([]))
    }

    @Test func `orders and marks are read as they were written, and spoilt ones trap nobody`()
        throws
    {
        let orders: [RestoreOrder] = [
            .close(backup: 1, attempt: 2, owned: all, after: LogIndex(3)),
            .load(RestorePiece(attempt: 2, number: 0, ends: .group, bytes: [1, 2, 3])),
            .open(backup: 1, digest: 4), .cancel,
        ]
        let phases: [Restoration.Phase?] = [
            nil, .loading(attempt: 1, pieceCount: 2), .whole, .open(digest: 5),
        ]
        try fuzz(orders.map { RangeOrder.restore($0) })
        try fuzz(try phases.map { try mark(1, nil, $0) })
    }

    @Test func `orders of a recovery are read as they were written, and spoilt ones trap nobody`()
        throws
    {
        let orders: [RangeOrder] = [
            .confine(all), .skip(upTo: GroupTime(milliseconds: 1_800_000_000_000)),
            .reassign(all, at: Epoch(2), to: Epoch(1_026)),
        ]
        try fuzz(orders)
        let marks = [try mark(1), try mark(2, Descriptor(owned: all, epoch: Epoch(2)))]
        let changes = try Reassignment(marks).changes
        try #require(changes.count == 2)
        try fuzz(changes)
    }

    private func fuzz<Value: BinaryCodable & Equatable>(_ values: [Value]) throws {
        func bytes(of value: Value) -> [UInt8] {
            var writer = ByteWriter()
            value.encode(into: &writer)
            return writer.bytes
        }
        func value(of bytes: [UInt8]) -> Value? {
            bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try? Value(from: &reader)
            }
        }
        let samples = values.map { bytes(of: $0) }
        #expect(samples.compactMap { value(of: $0) } == values)
        try FuzzRounds(2_000, environment: ProcessInfo.processInfo.environment).run { mutator in
            var spoilt = mutator.random.pick(samples)
            mutator.mutate(&spoilt, others: samples)
            guard let found = value(of: spoilt) else { return }
            try #require(
                value(of: bytes(of: found)) == found, "\(FuzzRounds.reproduction(mutator.seed))")
        }
    }
}

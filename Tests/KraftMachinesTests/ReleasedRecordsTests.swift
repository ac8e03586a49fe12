import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

private struct Notes: RecordStateMachine {
    struct Note: Codable, BinaryCodable { var text: String, edits: Int }
    struct Edit: Codable, BinaryCodable { var key: String, length: Int? }
    var records = Records<Note>()

    static func key(of edit: Edit) -> String { edit.key }
    mutating func apply(_ edit: Edit, at context: ApplyContext) -> Int {
        let edits: Int = (records[edit.key]?.edits ?? 0) + 1
        records[edit.key] = edit.length.map {
            Note(text: String(repeating: "x", count: $0), edits: edits)
        }
        return edits
    }
    func answer(_ key: String) -> Note? { records[key] }
}

/// Hashes all that replicas compare or exchange, during random commands, transactions and splits.
private func history(seed: UInt64) -> UInt64 {
    var (random, hash) = (SeededRandom(seed: seed), StableHash())
    var group = TransactionalMachine(Notes())
    func edit() -> Notes.Edit {
        Notes.Edit(
            key: random.pick("", "é", "customer/") + String(random.below(900)),
            length: random.chance(200) ? nil : random.number(in: 0...90))
    }
    for round in 1...8 as ClosedRange<UInt64> {
        let context = ApplyContext(index: LogIndex(round))
        for _ in 0..<400 { hash.combine(group.apply(.own(edit()), at: context)) }
        var share = Transaction()
        // One lock holds more than a piece of a snapshot.
        for edit in [edit(), edit(), .init(key: "large", length: round == 3 ? 140_000 : nil)] {
            var writer = ByteWriter()
            edit.encode(into: &writer)
            share.add(writer.bytes, on: KeyBytes(edit.key)!)
        }
        let head = TransactionHead(
            id: TransactionID(process: 1, number: round), primary: share.keys[0], deadline: .never)
        for command: TransactionCommand in [.atomic(share), .prepare(head, share)] {
            hash.combine(group.apply(command, at: context))
        }
        let all = KeyPart(allOf: round.isMultiple(of: 2) ? .key : .hash)
        hash.combine(group.borders(in: all, every: 9_000))
        let part = group.split(off: KeyPart(all.placement, from: group.middle(of: all)!)!)
        for side in [group, part] {
            side.packed().withUnsafeBytes { hash.combine(bytes: $0) }
            hash.combine(side.digest())
            hash.combine(side.stateSize?.byteCount)
        }
        group.absorb(part)
        hash.combine(group.unpack(group.packed()))
        _ = group.apply(.finish(head.id, isCommitted: true, share.keys), at: context)
    }
    return hash.value
}

@Suite struct ReleasedRecordsTests {
    /// The numbers come from running `history` with that release.
    @Test func `random operations give the digests and snapshots of release eb461d13`() {
        #expect(history(seed: 1) == 13_308_724_623_116_886_922)
        #expect(history(seed: 2) == 3_469_008_672_110_194_029)
    }
}

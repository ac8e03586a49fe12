import KraftRouting
import KraftTransactions
import Testing

@Suite struct OldReadStepTests {
    private static let mark: [UInt8] = [
        0xC5, 0x97, 0x5B, 0xF2, 0x3E, 0x6A, 0xD1, 0x8F,
        0x52, 0xA3, 0x1C, 0x7D, 0xE9, 0x04, 0xB8, 0x36,
    ]

    /// A share with a step for each of these bytes, which follow the mark.
    private func share(_ steps: [UInt8]...) -> Transaction {
        var share = Transaction()
        for step in steps { share.add(Self.mark + step, on: "a") }
        return share
    }

    @Test func `a step of format 7 locks its key and its footprint, whatever its query is`() {
        let old: Transaction = share([1, 2, 0, 0, 0, 7, 7, 9, 9, 9], [0])
        #expect(
            old.steps.map { ReadStep($0) } == [
                ReadStep(.exclusive, footprint: [9, 9, 9]), ReadStep(.exclusive),
            ], "an old step has other locks")
        #expect(old.hasReads && !old.hasReadCheck && old.exclusivePart == old)
    }

    @Test func `a step with a cut query or an unknown kind isn't decoded`() {
        #expect(share([1, 2, 0, 0, 0, 7], [5], []).steps.allSatisfy { ReadStep($0) == nil })
    }

    @Test func `only a prepare with a step of format 7 has old reads`() {
        let head = TransactionHead(
            id: TransactionID(process: 1, number: 1), primary: "a",
            deadline: .zero)
        let query: [UInt8] = [1, 1, 0, 0, 0, 7]
        for old in [share(query, [0]), share([0]), share(query, [3])] {
            #expect(TransactionCommand.prepare(head, old).hasOldReads)
        }
        for present in [share(), share([2, 9], [3]), share([4])] {
            #expect(!TransactionCommand.prepare(head, present).hasOldReads)
        }
    }
}

import KraftKeyspaces
import Testing

@Suite struct BriefRequestTests {
    @Test(arguments: [false, true])
    func `a command arrives as it was sent, and one without its head is refused`(
        isOfTransaction: Bool
    ) throws {
        let work: KeyspaceRequest.Work =
            isOfTransaction
            ? .transact(command: [9], session: 1, sequence: 2, epoch: 3)
            : .propose(command: [9], session: 1, sequence: 2, epoch: 3)
        let request = KeyspaceRequest(GroupName("g"), work, timeout: .milliseconds(4))
        var writer = ByteWriter()
        let isBrief = request.writeBrief(to: &writer)
        #expect(isBrief)
        for count in 0...writer.count {
            let read = writer.bytes.prefix(count).withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try? KeyspaceRequest(brief: &reader)
            }
            #expect((read == nil) == (count < writer.count - 1))
            guard count == writer.count, let read else { continue }
            #expect(ByteWriter.bytes(of: read) == ByteWriter.bytes(of: request))
        }
    }
}

import RaftCore

/// Asks a node's peers which format they use, before the node raises an older data folder.
///
/// An operator may replace the nodes of an older cluster one at a time, out of habit. The two sides
/// would refuse each other, and a raised folder can't go back. So the node first sends each peer a
/// hello that every release since 0.3.0 answers with its own. It never sends the proof that would make
/// a peer act on that hello, and it writes nothing.
package struct FormatProbe {
    /// How long the peers have to answer. A peer that stays silent counts as stopped.
    package static let timeout = Nanoseconds.seconds(2)
    private static let peerLimit: Int = 64

    private struct Question {
        var address: String
        var hello: Hello
        var reader = FrameReader()
        var isOpen: Bool = true
        /// The format that the peer uses.
        var answer: FormatVersion?
    }

    private let wire: any WireFormat
    /// A question's position is the number of its connection.
    private var questions: [Question] = []

    /// Reads the log for the peers' addresses, and for the identity by which they know this node.
    package init(
        _ configuration: EngineConfiguration, directory: inout some LogDirectory, seed: UInt64,
        wire: any WireFormat
    ) throws(KraftError) {
        self.wire = wire
        var dice = Dice(seed: seed)
        let log: RecoveredLog = try LogRecovery.read(
            &directory, node: configuration.node, clusterID: configuration.clusterID,
            limits: configuration.log, newest: configuration.newestFormat
        ).log
        let own: BootRecord = BootEpochs(
            log, of: configuration, boot: max(1, dice.next()), now: .zero
        ).record
        var links = Links(configuration, store: own.store, wire: wire, now: .zero)
        for entry in log.lists.roster { _ = links.store(entry, now: .zero) }
        let members: [Int] = links.peers.indices.filter { !links.roster[$0].hasLeft }
        for index in members.prefix(FormatProbe.peerLimit) {
            let hello = Hello(
                formats: .unstated ... .newest, clusterID: configuration.clusterID,
                node: configuration.node, expected: links.roster[index].node, boot: own.boot,
                store: own.store, bootCount: own.bootCount, address: configuration.address,
                nonce: dice.next(), founding: own.founding)
            var question = Question(address: links.roster[index].reachableAddress, hello: hello)
            question.reader.binding = ConnectionNonces(dialler: hello.nonce).answer
            questions.append(question)
        }
    }

    /// The connections to make.
    package var dials: [(connection: ConnectionID, address: String)] {
        questions.indices.map { (ConnectionID(rawValue: UInt64($0 + 1)), questions[$0].address) }
    }

    package var hasAllAnswers: Bool { !questions.contains(where: \.isOpen) }

    private func position(of connection: ConnectionID) -> Int { Int(connection.rawValue) - 1 }

    /// What to send once a connection is made.
    package func greeting(on connection: ConnectionID) -> Block {
        wire.frame(.hello, questions[position(of: connection)].hello.encoded(), binding: .opening)
    }

    package mutating func received(_ bytes: UnsafeRawBufferPointer, on connection: ConnectionID) {
        var question: Question = questions[position(of: connection)]
        guard question.isOpen else { return }
        var first: (kind: FrameKind, hello: Hello?)?
        do throws(FrameReader.Bad) {
            try question.reader.receive(bytes, format: wire) { kind, body in
                first = (kind, Hello.decode(body))
                return false
            }
        } catch {
            question.isOpen = false
        }
        if let first {
            question.isOpen = false
            if first.kind == .hello, let hello = first.hello, hello.node == question.hello.expected,
                hello.clusterID == question.hello.clusterID
            {
                question.answer = hello.formats.lowerBound
            }
        }
        questions[position(of: connection)] = question
    }

    package mutating func closed(_ connection: ConnectionID) {
        questions[position(of: connection)].isOpen = false
    }

    /// Why the folder must not be raised; nil if it may. Once any peer uses `FormatVersion.oldest`, the
    /// cluster can't go back, and this node is needed on that peer's side.
    package var refusal: KraftError? {
        let answers: [(node: NodeID, format: FormatVersion)] = questions.compactMap { question in
            question.answer.map { (question.hello.expected, $0) }
        }
        guard let older = answers.first, answers.allSatisfy({ $0.format < .oldest }) else {
            return nil
        }
        return KraftError(
            .conflict,
            "node \(older.node) runs in format \(older.format), and this version works only with "
                + "nodes in format \(FormatVersion.oldest). This start has left the data "
                + "folder unchanged. \(KraftError.upgradeRemedies)")
    }
}

import RaftCore

extension SessionTable {
    /// What a session remembers of one command.
    struct Record: Hashable, Sendable {
        private static let shortLimitBytes: Int = 12

        private enum Stored: Hashable, Sendable {
            /// Most replies are a number or a status, and need no allocation.
            case short(UInt64, UInt32, count: UInt8)
            case other(Reply)
        }

        var sequence: UInt64
        var index: LogIndex
        /// Where its reply starts in the session's total reply bytes.
        var replyStart: UInt64 = 0
        /// See `SessionTag.fingerprint`.
        var fingerprint: UInt32
        private var stored: Stored = .other(.awaited)

        init(sequence: UInt64, index: LogIndex, fingerprint: UInt32 = 0) {
            (self.sequence, self.index, self.fingerprint) = (sequence, index, fingerprint)
        }

        /// Whether a command with this fingerprint is certainly another one.
        func differs(from other: UInt32) -> Bool {
            fingerprint != other && fingerprint != 0 && other != 0
        }

        var reply: Reply {
            get {
                switch stored {
                case .short(let first, let second, let count):
                    withUnsafeBytes(of: (first, second)) { .kept(Array($0.prefix(Int(count)))) }
                case .other(let reply): reply
                }
            }
            set {
                stored = .other(newValue)
                guard case .kept(let bytes) = newValue, bytes.count <= Self.shortLimitBytes else {
                    return
                }
                bytes.withUnsafeBytes { finish(with: $0, at: replyStart) }
            }
        }

        var isExplained: Bool { if case .other(.explained) = stored { true } else { false } }

        var hasKeptReply: Bool {
            switch stored {
            case .short, .other(.kept), .other(.explained): true
            case .other: false
            }
        }

        /// Stores the machine's reply; nil if it has refused the command.
        mutating func finish(with reply: UnsafeRawBufferPointer?, at start: UInt64) {
            replyStart = start
            guard let reply, reply.count <= Self.shortLimitBytes else {
                stored = .other(reply.map { .kept(Array($0)) } ?? .refused)
                return
            }
            var words: (UInt64, UInt32) = (0, 0)
            withUnsafeMutableBytes(of: &words) { $0.copyMemory(from: reply) }
            stored = .short(words.0, words.1, count: UInt8(reply.count))
        }
    }
}

import KraftRouting

/// Why a state machine has refused a command: a text, and the error itself if that can be encoded.
///
/// Its bytes are the text. A value follows as the byte 0xFF, which UTF-8 never has, the name of its
/// type as a blob, and its encoding.
package struct CommandRefusal: Hashable, Sendable {
    package static let textLimitBytes: Int = 2_048
    package static let valueLimitBytes: Int = 16_384
    private static let separator: UInt8 = 0xFF
    package static let unexplained = CommandRefusal("the state machine has refused the command")
    /// For a command that differs from the one that has used its number in a session.
    package static let usedNumber = CommandRefusal(
        "the session has used this number for another command or transaction, so this one had no "
            + "effect: give it a new number, or repeat the first one unchanged")

    package private(set) var bytes: [UInt8]

    package init(bytes: some Sequence<UInt8>) { self.bytes = Array(bytes) }

    package init(_ text: String, value: (any BinaryCodable)? = nil) {
        bytes = Array(
            text.utf8.prefix(
                Self.textLimitBytes))
        guard let value else { return }
        var writer = ByteWriter()
        writer.write(Self.separator)
        writer.writeString(Self.name(of: type(of: value)))
        value.encode(into: &writer)
        if writer.count <= Self.valueLimitBytes { bytes += writer.bytes }
    }

    package init(thrown error: any Error, text: String? = nil) {
        self.init(text ?? "\(error)", value: error as? any BinaryCodable)
    }

    /// A refusal by one of Kraft's own machines. The caller's error gets this error's code.
    package init(reporting error: KraftError) {
        self.init(error.message, value: ErrorCode(name: error.code.rawValue))
    }

    struct ErrorCode: Codable, BinaryCodable { var name: String }

    /// Nil unless the refusal was made with `init(reporting:)`.
    var code: KraftError.Code? { value(as: ErrorCode.self).map { .init(rawValue: $0.name) } }

    package var withoutValue: CommandRefusal {
        CommandRefusal(bytes: bytes.prefix { $0 != Self.separator })
    }

    package var text: String { String(decoding: withoutValue.bytes, as: UTF8.self) }

    /// Nil unless there is a value of this type.
    func value<Value: BinaryCodable>(as type: Value.Type) -> Value? {
        bytes.drop { $0 != Self.separator }.dropFirst().withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            reader.content = .reply
            guard (try? reader.readString(limit: .max)) == Self.name(of: type) else { return nil }
            return try? Value(from: &reader)
        }
    }

    /// The name with those of the enclosing types. It has no module, because a client may compile the same
    /// file into another one.
    private static func name(of type: Any.Type) -> String {
        String(reflecting: type).prefix { $0 != "<" }.split(separator: ".").dropFirst()
            .filter { $0.first != "(" }.joined(separator: ".")
    }
}

extension KraftError {
    /// The error for a command that its state machine has refused.
    package init(_ refusal: CommandRefusal, group: GroupName?) {
        self = KraftError(.badRequest, refusal.text, group: group).with(refusal)
    }

    /// Returns what `apply` has thrown, or the reply for which a transaction was refused.
    ///
    /// - Returns: Nil unless a command was refused with a value of this type.
    public func refusal<Value: BinaryCodable>(as type: Value.Type) -> Value? {
        commandRefusal?.value(as: type)
    }
}

extension Error {
    /// Returns the program's refusal, whether a command or a transaction's closure has thrown it.
    ///
    /// - Returns: Nil unless this error is a value of this type, or a command was refused with one.
    public func refusal<Value: BinaryCodable>(as type: Value.Type) -> Value? {
        self as? Value ?? (self as? KraftError)?.commandRefusal?.value(as: type)
    }
}

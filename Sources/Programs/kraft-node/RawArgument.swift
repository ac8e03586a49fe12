import Foundation

/// An argument of a process, byte for byte. A `String` would replace the bytes that aren't UTF-8.
struct RawArgument: Equatable, ExpressibleByStringInterpolation {
    let bytes: [CChar]

    /// The arguments of this process, beginning with its name.
    static var all: [RawArgument] {
        (0..<Int(CommandLine.argc)).compactMap { index in
            CommandLine.unsafeArgv[index].map { RawArgument(cString: $0) }
        }
    }

    init(bytes: [CChar]) { self.bytes = bytes }

    init(cString: UnsafePointer<CChar>) {
        bytes = Array(UnsafeBufferPointer(start: cString, count: strlen(cString)))
    }

    init(stringLiteral text: String) { self.init(cString: text) }

    var cString: [CChar] { bytes + [0] }
    var isUTF8: Bool { String(validating: bytes, as: UTF8.self) != nil }
    /// For messages.
    var text: String { bytes.withUnsafeBytes { String(decoding: $0, as: UTF8.self) } }
}

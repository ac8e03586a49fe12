import Foundation

/// Writes raw bytes to standard output at once. It is no error if nobody reads them.
func output(_ bytes: some Sequence<UInt8>) {
    try? FileHandle.standardOutput.write(contentsOf: Data(bytes))
}

/// Prints a message on standard error.
func complain(_ message: String) {
    try? FileHandle.standardError.write(contentsOf: Data("kraft-node: \(message)\n".utf8))
}

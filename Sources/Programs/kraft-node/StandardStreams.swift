import Foundation

/// Writes raw bytes to standard output at once. It is no error if nobody reads them.
func output(_ bytes: some Sequence<UInt8>) {
    try? FileHandle.standardOutput.write(contentsOf: Data(bytes))
}

/// Prints a message on standard error.
func complain(_ message: String) {
    try? FileHandle.standardError.write(contentsOf: Data("kraft-node: \(message)\n".utf8))
}

/// Blocks until some bytes are available and returns them; nil at the end. (`FileHandle` would wait
/// for as many as were requested.)
func readSome(_ handle: FileHandle) -> [UInt8]? {
    var buffer = [UInt8](repeating: 0, count: 1 << 16)
    while true {
        let count = read(handle.fileDescriptor, &buffer, buffer.count)
        if count < 0, errno == EINTR { continue }
        return count > 0 ? Array(buffer[..<count]) : nil
    }
}

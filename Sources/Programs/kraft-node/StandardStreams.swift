import Foundation
import KraftBodies
import KraftLoop
import KraftMultiRaft

/// Writes raw bytes to standard output at once. It is no error if nobody reads them.
func output(_ bytes: some Sequence<UInt8>) {
    try? FileHandle.standardOutput.write(contentsOf: Data(bytes))
}

/// Prints one line for people on standard output. Whatever names it has stay text.
func say(_ line: String) { output((ProgressLine.eraser(STDOUT_FILENO) + line.visible + "\n").utf8) }

/// Prints one line of JSON on standard output.
func say(json: JSON) { output((ProgressLine.eraser(STDOUT_FILENO) + json.text + "\n").utf8) }

/// Prints a message on standard error.
func complain(_ message: String) {
    LogQueue.shared.flush()
    let line = ProgressLine.eraser(STDERR_FILENO) + "kraft-node: \(message.visible)\n"
    try? FileHandle.standardError.write(contentsOf: Data(line.utf8))
}

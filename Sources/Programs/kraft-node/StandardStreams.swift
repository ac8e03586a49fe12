import Foundation
import KraftBodies
import KraftLoop
import KraftMultiRaft

/// Writes raw bytes to standard output, without buffering. A closed pipe is ignored.
///
/// This and the functions below are how `kraft-node`'s commands print. `say` and `complain` first
/// erase the progress line, if one is shown.
func output(_ bytes: some Sequence<UInt8>) {
    try? FileHandle.standardOutput.write(contentsOf: Data(bytes))
}

/// Prints one line of text on standard output. Control characters are escaped, so that a name from
/// the cluster can't control the terminal.
func say(_ line: String) { output((ProgressLine.eraser(STDOUT_FILENO) + line.visible + "\n").utf8) }

/// Prints one line of JSON on standard output.
func say(json: JSON) { output((ProgressLine.eraser(STDOUT_FILENO) + json.text + "\n").utf8) }

/// Prints a message on standard error, after any queued log lines.
func complain(_ message: String) { complain(lines: ["kraft-node: \(message)"]) }

/// Prints lines on standard error, without the program's name.
func complain(lines: [Substring]) {
    LogQueue.shared.flush()
    let text: String = lines.map { String($0).visible + "\n" }.joined()
    try? FileHandle.standardError.write(
        contentsOf: Data((ProgressLine.eraser(STDERR_FILENO) + text).utf8))
}

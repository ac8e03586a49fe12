import Synchronization

/// The output of `kraft-node demo`. On a terminal, a status block (`DemoView`) is redrawn in place
/// below the lines that stay. Without a terminal, the status is printed as plain lines.
final class DemoScreen: Sendable {
    private let terminal: Terminal
    /// The number of lines of the block that are on the screen. Its lock also serializes drawing.
    private let drawn = Mutex(0)

    init(terminal: Terminal) {
        self.terminal = terminal
        if terminal.isInteractive { output(Terminal.hideCursor.utf8) }
    }

    /// Leaves the terminal as it was.
    func close() { if terminal.isInteractive { output(Terminal.showCursor.utf8) } }

    /// Prints a line that stays.
    func say(_ line: StyledLine) {
        drawn.withLock { drawn in
            let width = terminal.isInteractive ? terminal.size.columns - 1 : 10_000
            let text = line.draw(width: width, color: terminal.usesColor)
            output((erase(&drawn) + text + "\n").utf8)
        }
    }

    func say(_ text: String, _ style: Style = .plain) { say(StyledLine(text, style)) }

    /// Redraws the block. Does nothing without a terminal.
    func show(_ view: DemoView) {
        guard terminal.isInteractive else { return }
        drawn.withLock { drawn in
            let size = terminal.size
            var text = erase(&drawn)
            // A block higher than the terminal could not be erased again.
            for line in view.lines().prefix(max(1, size.rows - 2)) {
                text += line.draw(width: size.columns - 1, color: terminal.usesColor)
                text += Terminal.eraseToEndOfLine + "\n"
                drawn += 1
            }
            output(text.utf8)
        }
    }

    /// Prints the view as a line if there is no terminal. Called once a second.
    func tell(_ view: DemoView) {
        guard !terminal.isInteractive else { return }
        output((view.summaryLine + "\n").utf8)
    }

    /// Erases the block.
    func clear() { drawn.withLock { output(erase(&$0).utf8) } }

    private func erase(_ drawn: inout Int) -> String {
        guard drawn > 0 else { return "" }
        defer { drawn = 0 }
        return Terminal.cursorUp(drawn) + Terminal.eraseBelow
    }
}

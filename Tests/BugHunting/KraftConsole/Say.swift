import Foundation

/// Prints a line at once, without buffering, for those who read it through a pipe.
public func say(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }

import KraftLoop

/// A small text file that records a fact about a data folder, such as the id of its log or the
/// names of its event loops.
///
/// At start, the node compares these markers with what it finds. It can then tell a missing or
/// foreign folder from a new one. All calls block.
struct MarkFile {
    private static let sizeLimitBytes = 64 << 10

    let folder: Folder
    let name: String

    /// Nil if there is no such file.
    func read() throws(KraftError) -> [String]? {
        do throws(LoopError) {
            let file = try File(folder.path(of: name), .read)
            let size = min(try file.size(), MarkFile.sizeLimitBytes)
            let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 1)
            defer { buffer.deallocate() }
            let count = try file.read(into: buffer, at: 0)
            return String(decoding: buffer[..<count], as: UTF8.self).split(separator: "\n")
                .map(String.init)
        } catch {
            guard error.isNoSuchFile else { throw KraftError(storage: error) }
            return nil
        }
    }

    /// Replaces the file durably and in one step, unless it already has these lines. Returns false
    /// if the disk is full, which must not keep a node from starting.
    @discardableResult
    func write(_ lines: [String]) throws(KraftError) -> Bool {
        guard try read() ?? [] != lines else { return true }
        do throws(LoopError) {
            try folder.replace(name, by: Array(lines.map { $0 + "\n" }.joined().utf8))
            return true
        } catch {
            guard error.isOutOfSpace else { throw KraftError(storage: error) }
            return false
        }
    }
}

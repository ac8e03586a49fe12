import CKraftUV

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A directory on disk, with the operations that a node needs to create, replace and remove files
/// durably. Calls block, so keep them off the event loop.
package struct Folder: Sendable {
    package let path: String

    /// The suffix of unfinished files. Such a file is useless if a crash has left it behind.
    package static let temporarySuffix = ".tmp"

    package init(_ path: String) { self.path = path }

    package func path(of name: String) -> String { "\(path)/\(name)" }

    /// Creates the folder and its parents, each of them durably.
    ///
    /// - Parameter isPrivate: Only its owner may look into it.
    package func make(isPrivate: Bool = false) throws(LoopError) {
        if (try? names()) != nil { return }
        let parent = Folder(parentPath)
        if parent.path != path { try parent.make() }
        guard mkdir(path, isPrivate ? 0o700 : 0o755) == 0 || errno == EEXIST else {
            throw LoopError(-errno, "make folder \(path)")
        }
        // Also fails if the path is something other than a folder.
        _ = try names()
        try parent.sync()
    }

    /// Removes all permissions of users other than the owner. Does nothing where that isn't
    /// allowed.
    package func makePrivate() {
        var status = stat()
        // A sticky folder, like /tmp, is meant to be shared.
        guard stat(path, &status) == 0, status.st_mode & S_ISVTX == 0 else { return }
        _ = chmod(path, status.st_mode & 0o7700)
    }

    package var parentPath: String {
        var path = path[...]
        while path.count > 1, path.last == "/" { path.removeLast() }
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    /// The names in the folder, sorted, without `.` and `..`.
    package func names() throws(LoopError) -> [String] {
        let descriptor = OpenFiles.open { kraft_open(path, O_RDONLY | O_DIRECTORY, 0) }
        guard descriptor >= 0 else { throw LoopError(opening: descriptor, "open folder \(path)") }
        guard let stream = fdopendir(descriptor) else {
            let error = LoopError(-errno, "open folder \(path)")
            OpenFiles.close(descriptor)
            throw error
        }
        defer {
            closedir(stream)
            OpenFiles.refill()
        }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else { break }
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != ".", name != ".." { names.append(name) }
        }
        guard errno == 0 else { throw LoopError(-errno, "read folder \(path)") }
        return names.sorted()
    }

    /// The size of the file system, used and free; nil if unknown.
    package var fileSystemSizeBytes: Int? { fileSystemBytes { ($0.f_blocks, $0.f_blocks) } }
    /// The space that this user may still use; nil if unknown.
    package var freeSizeBytes: Int? { fileSystemBytes { ($0.f_bavail, $0.f_blocks) } }

    /// The inodes that this user may still use; nil if unknown, or if their number isn't fixed.
    package var freeFileCount: Int? {
        var status = statvfs()
        guard statvfs(path, &status) == 0, status.f_files > 0 else { return nil }
        return Int(clamping: status.f_favail)
    }

    private func fileSystemBytes(
        _ blocks: (statvfs) -> (count: fsblkcnt_t, all: fsblkcnt_t)
    ) -> Int? {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { return nil }
        let (count, all) = blocks(status)
        let (size, overflow) = UInt64(count).multipliedReportingOverflow(
            by: UInt64(status.f_frsize))
        return overflow || all == 0 ? nil : Int(clamping: size)
    }

    package func remove(_ name: String) throws(LoopError) {
        let path = path(of: name)
        guard unlink(path) == 0 || errno == ENOENT else {
            throw LoopError(-errno, "remove \(path)")
        }
    }

    /// Removes the folder if it is empty. Does nothing to a link or a mount point.
    package func removeIfEmpty() { _ = rmdir(path) }

    /// Renames a file, and replaces any file with the new name. Durable after `sync`.
    package func move(_ name: String, to newName: String) throws(LoopError) {
        let (old, new) = (path(of: name), path(of: newName))
        guard rename(old, new) == 0 else { throw LoopError(-errno, "rename \(old)") }
    }

    /// Writes a small file durably and in one step.
    ///
    /// - Parameter isPrivate: Only its owner can read it.
    package func replace(_ name: String, by bytes: [UInt8], isPrivate: Bool = true)
        throws(LoopError)
    {
        let draft = name + Folder.temporarySuffix
        if isPrivate { try remove(draft) }
        let file = try File(path(of: draft), isPrivate ? .createPrivate : .createPublic)
        try file.write(bytes, at: 0)
        try file.syncAll()
        try move(draft, to: name)
        try sync()
    }

    /// Makes files that were created, renamed or removed here durable.
    package func sync() throws(LoopError) { try File(path, .read).syncAll() }

    /// Creates a file of zeros that begins with `header`, in one go. See `FilePreparation`.
    package func prepare(
        _ name: String, sizeBytes: Int, header: [UInt8], recycling old: String? = nil
    ) throws(LoopError) {
        let preparation = FilePreparation(
            name, in: self, sizeBytes: sizeBytes, header: header, recycling: old)
        while try !preparation.advance(by: sizeBytes) {}
    }
}

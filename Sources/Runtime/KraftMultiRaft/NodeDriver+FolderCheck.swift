import KraftLoop

/// When the driver looks whether its files are still there. Writes to a deleted file succeed, and are lost.
struct FolderCheck {
    fileprivate static let interval = Nanoseconds.seconds(2)

    /// `never` while a check is under way.
    fileprivate var next = Instant.zero
    /// The files that say whose the parts of the data folder are, once they were seen. A full disk may lack some.
    fileprivate var marks: Set<String> = []
}

extension NodeDriver {
    /// An idle node isn't woken for this: it has nothing to lose until a request comes.
    @inline(__always)
    func checkFolderIfDue(at now: Instant) {
        if now >= folderCheck.next { checkFolder() }
    }

    @inline(never)
    private func checkFolder() {
        folderCheck.next = .never
        guard isServing else { return }
        let (directory, numbers, written) = (
            files.directory, engine.neededSegments, files.lastWritten
        )
        let marks = directory.markPaths + [states.markPath]
        loop.work {
            let segments = numbers.filter { number in
                let file = written?.number == number ? written?.file.file : nil
                return file?.isDeleted ?? File.isMissing(directory.path(of: number))
            }
            return (segments: segments, marks: marks.filter(File.isMissing))
        } then: { [self] missing in
            folderCheck.next = now + FolderCheck.interval
            guard isServing else { return }
            // The log may have given a segment up meanwhile.
            let segment = missing.segments.first(where: engine.neededSegments.contains)
            guard
                let path = segment.map(directory.path(of:))
                    ?? missing.marks.first(where: folderCheck.marks.contains)
            else { return folderCheck.marks.formUnion(Set(marks).subtracting(missing.marks)) }
            noteNews()
            engine.fileDeleted(path, now: now)
        }
    }
}

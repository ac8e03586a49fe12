import KraftLoop
import Synchronization

/// Reads a snapshot file, to restore a state machine from it or only to verify it.
///
/// The file holds the engine's state for the group, followed by the pieces that the state machine
/// wrote. The reader streams them, so only one piece is in memory at a time. It checks the whole
/// file, even if the machine stops reading early. All calls block, and one thread uses a reader.
final class SnapshotFileReader {
    /// Why a snapshot can't be used.
    struct Failure: Error, CustomStringConvertible {
        var description: String
        var kind = RestoreFailure.damaged
    }

    /// Tells a reader to stop.
    final class Stop: Sendable {
        private let flag = Atomic(false)
        var isSet: Bool { flag.load(ordering: .relaxed) }
        func set() { flag.store(true, ordering: .relaxed) }
    }

    private let file: File
    private let stop: Stop
    private var decoder: SnapshotDecoder
    private var offset = 0
    private var buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 0, alignment: 16)
    private var hasEnded = false
    /// After a failure the reader returns no more pieces, even if the state machine ignores the
    /// error.
    private var failure: Failure?
    private(set) var engineState: [UInt8] = []

    init(_ file: File, name: SnapshotName, stop: Stop) {
        (self.file, self.stop) = (file, stop)
        decoder = SnapshotDecoder(name: name)
    }

    deinit { buffer.deallocate() }

    /// Passes the pieces to the machine, and returns the engine's state.
    static func restore(
        _ box: MachineBox, from path: String, name: SnapshotName, stop: Stop
    ) -> Result<[UInt8], Failure> {
        do throws(Failure) {
            let reader = SnapshotFileReader(try open(path), name: name, stop: stop)
            // The engine's state comes before the first piece, so it is checked while the machine
            // is still intact.
            var first = try reader.next()
            var isFirst = true
            var pieces = SnapshotPieces {
                guard isFirst else { return try reader.next() }
                isFirst = false
                defer { first = nil }
                return first
            }
            var refusal: (any Error)?
            do { try box.restore(from: &pieces) } catch { refusal = error }
            // Damage to the file takes precedence over an error of the machine.
            try reader.finish()
            guard let refusal else { return .success(reader.engineState) }
            throw Failure(
                description: "\(path): \(SnapshotRefusal(refusal))", kind: .refused)
        } catch {
            return .failure(error)
        }
    }

    private static func open(_ path: String) throws(Failure) -> File {
        do throws(LoopError) {
            return try File(path, .read)
        } catch {
            throw Failure(
                description: error.description, kind: error.isNoSuchFile ? .damaged : .unreadable)
        }
    }

    /// Reads and checks a whole snapshot without restoring it. Returns nil if it is sound.
    static func verify(_ path: String, name: SnapshotName) -> Failure? {
        do throws(Failure) {
            try SnapshotFileReader(try open(path), name: name, stop: Stop()).finish()
            return nil
        } catch {
            return error
        }
    }

    /// The machine's next piece; nil at the end. Valid until the next call.
    func next() throws(Failure) -> UnsafeRawBufferPointer? {
        if let failure { throw failure }
        do throws(Failure) {
            while !hasEnded {
                guard !stop.isSet else {
                    throw Failure(description: "the node shuts down", kind: .unreadable)
                }
                let part = try read(decoder.wanted)
                switch try decode(part) {
                case .none: break
                case .engineState(let bytes): engineState.append(contentsOf: bytes)
                case .piece(let bytes): return bytes
                case .end:
                    hasEnded = true
                    // No byte may follow the end.
                    guard try read(1).isEmpty else {
                        throw Failure(description: "\(file.path): there is more after the end")
                    }
                }
            }
            return nil
        } catch {
            failure = error
            throw error
        }
    }

    /// Checks what the machine left unread.
    private func finish() throws(Failure) {
        while try next() != nil {}
    }

    private func decode(_ part: UnsafeRawBufferPointer) throws(Failure) -> SnapshotDecoder.Item {
        do throws(SnapshotDecoder.Damage) {
            return try decoder.take(part)
        } catch {
            throw Failure(
                description: "\(file.path): \(error)",
                kind: error.isOfAnotherVersion ? .refused : .damaged)
        }
    }

    /// Returns fewer bytes at the end of the file.
    private func read(_ count: Int) throws(Failure) -> UnsafeRawBufferPointer {
        if buffer.count < count {
            buffer.deallocate()
            buffer = .allocate(byteCount: count, alignment: 16)
        }
        do throws(LoopError) {
            let got = try file.read(
                into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<count]), at: offset)
            offset += got
            return UnsafeRawBufferPointer(rebasing: buffer[..<got])
        } catch {
            throw Failure(description: error.description, kind: .unreadable)
        }
    }
}

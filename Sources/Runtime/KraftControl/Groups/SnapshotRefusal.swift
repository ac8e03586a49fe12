/// Why this program can't use a sound snapshot.
package enum SnapshotRefusal: Sendable, CustomStringConvertible {
    /// The state machine has thrown, or the file has another version.
    case undecodable(String)
    /// The state machine has crashed an earlier process. The group still opens, because an error
    /// would end the program at each start, just as the crash did.
    case trapped

    /// - Parameter error: What `StateMachine.restore` has thrown.
    package init(_ error: any Error) {
        let reason: String? = (error as? ByteReader.Malformed).map {
            $0.reason ?? "its decoder doesn't know these bytes"
        }
        self = .undecodable("the state machine refused it: \(reason ?? "\(error)")")
    }

    package var description: String {
        switch self {
        case .undecodable(let reason): reason
        case .trapped:
            "the state machine crashed while it read the snapshot; start a fixed version here"
        }
    }
}

extension MachineBox {
    /// Restores a spare machine from what `StateMachine.packed` has returned. Nil if that works.
    package func refusal(ofPacked bytes: [UInt8]) -> SnapshotRefusal? {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var pieces = SnapshotPieces { reader.remaining == 0 ? nil : try reader.readBlob() }
            do { try restore(from: &pieces) } catch { return SnapshotRefusal(error) }
            return nil
        }
    }
}

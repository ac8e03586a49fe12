import Dispatch
import KraftLoop
import Logging

/// Stores a `KeyspaceDescription` for each keyspace, in `keyspaces/<name>` of the data folder.
///
/// A file that can't be read or written is only logged. A keyspace without a description is checked
/// against its groups instead: see `UnverifiedKeyspace`.
struct DescriptionFiles: Sendable {
    private struct Content: Codable, BinaryCodable {
        /// The id of the log that the file belongs to.
        var store: UInt64
        var description: KeyspaceDescription
    }

    /// File calls block, and two writes of one file must not overlap.
    private static let queue: DispatchQueue = DispatchQueue(label: "kraft.descriptions")
    private static let sizeLimitBytes: Int = 1 << 30

    let folder: Folder
    let store: UInt64
    let logger: Logger

    func read(_ name: GroupName) async -> KeyspaceDescription? {
        await run(for: name) { file in
            guard !File.isMissing(folder.path(of: file)) else { return nil }
            let bytes: [UInt8] = try BackupFolder(folder.path).read(
                file, limit: Self.sizeLimitBytes)
            let body: [UInt8] = Array(bytes.dropFirst(16))
            guard bytes.prefix(16).elementsEqual(RunningChecksum.of(body).hexDigits.utf8),
                let content = ByteReader.value(Content.self, of: body, as: .reply)
            else { throw KraftError(.storage, "\(folder.path(of: file)) is damaged") }
            return content.store == store ? content.description : nil
        }
    }

    func write(_ description: KeyspaceDescription, of name: GroupName) async {
        let body: [UInt8] =
            ByteWriter.bytes(of: Content(store: store, description: description)) ?? []
        await run(for: name) { file in
            try folder.make(isPrivate: true)
            try folder.replace(file, by: Array(RunningChecksum.of(body).hexDigits.utf8) + body)
        }
    }

    func remove(_ name: GroupName) async {
        await run(for: name) { file in
            guard !File.isMissing(folder.path(of: file)) else { return }
            try folder.remove(file)
            try folder.sync()
        }
    }

    @discardableResult
    private func run<Value: Sendable>(
        for name: GroupName, _ body: @escaping @Sendable (_ file: String) throws -> Value?
    ) async -> Value? {
        await withUnsafeContinuation { continuation in
            Self.queue.async {
                do { continuation.resume(returning: try body(name.fileName)) } catch {
                    logger.warning(
                        "a keyspace's description can't be read or written",
                        metadata: ["keyspace": "\(name)", "reason": "\(error)"])
                    continuation.resume(returning: nil)
                }
            }
        }
    }
}

extension KraftMultiRaft {
    /// Nil unless the node is running.
    var descriptions: DescriptionFiles? {
        get async {
            await onDriver { $0.engine.storeID }.map {
                let folder = Folder(Folder(configuration.dataDirectory).path(of: "keyspaces"))
                return DescriptionFiles(folder: folder, store: $0, logger: logger)
            }
        }
    }
}

import Dispatch
import KraftLoop
import Logging

/// File calls block, and two writes of one file must not overlap.
private let queue: DispatchQueue = DispatchQueue(label: "kraft.descriptions")

/// Stores a small value for each name, in a file of its own: the `KeyspaceDescription` of a keyspace in
/// `keyspaces/<name>` of the data folder, its `ArgumentHistory` in `arguments/<name>`, and the note of a
/// sole voter in `sole-voters/<node>/<name>`.
///
/// A file that can't be read or written is only logged. A keyspace without a description is checked
/// against its groups instead: see `UnverifiedKeyspace`.
struct DescriptionFiles<Description: Codable & Sendable>: Sendable {
    private struct Content: Codable, BinaryCodable {
        /// The id of the log that the file belongs to.
        var store: UInt64
        var description: Description
    }

    private static var sizeLimitBytes: Int { 1 << 30 }

    let folder: Folder
    let store: UInt64
    let logger: Logger

    func read(_ name: GroupName) async -> Description? {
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

    func exists(_ name: GroupName) async -> Bool {
        await run(for: name) { !File.isMissing(folder.path(of: $0)) } ?? false
    }

    func write(_ description: Description?, of name: GroupName) async {
        guard let description else { return await remove(name) }
        let body: [UInt8] =
            ByteWriter.bytes(of: Content(store: store, description: description)) ?? []
        await run(for: name) { file in
            try folder.make(isPrivate: true)
            try folder.replace(file, by: Array(RunningChecksum.of(body).hexDigits.utf8) + body)
        }
    }

    private func remove(_ name: GroupName) async {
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
            queue.async {
                do { continuation.resume(returning: try body(name.fileName)) } catch {
                    logger.warning(
                        "a description can't be read or written",
                        metadata: ["name": "\(name)", "reason": "\(error)"])
                    continuation.resume(returning: nil)
                }
            }
        }
    }
}

extension KraftMultiRaft {
    /// Nil unless the node is running.
    var descriptions: DescriptionFiles<KeyspaceDescription>? {
        get async { await files(in: "keyspaces") }
    }

    var argumentFiles: DescriptionFiles<ArgumentHistory>? {
        get async { await files(in: "arguments") }
    }

    func notes(ofSoleVoter voter: NodeID) async -> DescriptionFiles<UInt64>? {
        await files(in: "sole-voters/\(voter)")
    }

    private func files<Description>(in name: String) async -> DescriptionFiles<Description>? {
        await onDriver { $0.engine.storeID }.map {
            let folder = Folder(Folder(configuration.dataDirectory).path(of: name))
            return DescriptionFiles(folder: folder, store: $0, logger: logger)
        }
    }
}

import Foundation
import KraftLoop
import KraftMultiRaft
import KraftSettings

/// What a data folder remembers about its node: its id, its cluster and its addresses.
/// `NodeSettings` uses these as defaults, so that a restart needs no flags but the folder.
struct KnownFolder: Equatable {
    /// The ids of the node and its cluster. Nil unless a node has entered a cluster with this
    /// folder, or has tried to.
    var owner: LogReport.Owner?
    /// Whether the node has tried to join, but hasn't been let in. It may then try again with other
    /// ids.
    var isJoining = false
    var addresses = Addresses()

    /// The file `address`: where the node last listened for its peers, and the address that it
    /// advertised to them.
    struct Addresses: Equatable {
        static let fileName = "address"

        var listen: HostPort?
        var own: HostPort?

        /// Writes the file if it has changed. Errors are ignored, because a node must start even on
        /// a full disk.
        func write(to directory: String) {
            guard self != KnownFolder.addresses(in: directory) else { return }
            let lines = [listen.map { "listen \($0)\n" }, own.map { "advertise \($0)\n" }]
            try? Folder(directory).replace(
                Addresses.fileName, by: Array(lines.compactMap { $0 }.joined().utf8))
        }
    }

    /// Reads a data folder. The result is empty if the folder is unused or can't be read; the
    /// node's start then reports any error.
    static func read(_ directory: String) -> KnownFolder {
        // Foundation would expand the tilde.
        let directory = directory.hasPrefix("~") ? "./" + directory : directory
        guard !directory.isEmpty, let owner = LogFolder.owner(of: directory) else {
            return KnownFolder()
        }
        let file = NodeRecordFile(directory: directory)
        let isLeftOver = file.isLeftOver
        if isLeftOver, (try? file.read()) == nil { return KnownFolder() }
        return KnownFolder(owner: owner, isJoining: isLeftOver, addresses: addresses(in: directory))
    }

    private static func addresses(in directory: String) -> Addresses {
        let data =
            FileManager.default.contents(atPath: "\(directory)/\(Addresses.fileName)") ?? Data()
        let lines = String(decoding: data, as: UTF8.self).split(separator: "\n")
        func address(_ name: String) -> HostPort? {
            lines.first { $0.hasPrefix(name) }.flatMap {
                HostPort(String($0.dropFirst(name.count)))
            }
        }
        return Addresses(listen: address("listen "), own: address("advertise "))
    }
}

import Foundation
import KraftLoop
import KraftMultiRaft

/// What a data folder knows, so that a restart needn't be told.
struct KnownFolder: Equatable {
    /// Nil unless a node has entered a cluster with this folder, or tries to.
    var owner: LogReport.Owner?
    /// Its node hasn't been let in yet, so it may try again as another one.
    var isJoining = false
    var addresses = Addresses()

    /// The file `address`: where the node listened for its peers last, and what it told them.
    struct Addresses: Equatable {
        static let fileName = "address"

        var listen: HostPort?
        var own: HostPort?

        /// Does nothing if the file says this already, or can't be written: the disk may be full.
        func write(to directory: String) {
            guard self != KnownFolder.addresses(in: directory) else { return }
            let lines = [listen.map { "listen \($0)\n" }, own.map { "advertise \($0)\n" }]
            try? Folder(directory).replace(
                Addresses.fileName, by: Array(lines.compactMap { $0 }.joined().utf8))
        }
    }

    /// Nothing, if the folder is new or can't be read. The start then says what is wrong.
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

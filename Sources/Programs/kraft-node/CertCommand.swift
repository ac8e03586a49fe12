import ArgumentParser
import Foundation
import KraftLoop
import KraftMultiRaft
import KraftSettings
import KraftTLS

/// `kraft-node cert create`: writes the files that secure a cluster into a folder, namely a
/// certificate authority (CA), a certificate and a key for each node, and an admin token. It
/// contacts no node. A second run reuses the CA, to add nodes or to renew their certificates.
struct CertCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cert", abstract: "Makes the certificates that secure a cluster.",
        subcommands: [Create.self])

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Makes a CA, a certificate and a key for each node, and an admin token.",
            discussion: """
                Writes ca.pem, ca-key.pem, admin-token, node-1.pem, node-1-key.pem and so on. A CA and \
                an admin token that are in the folder already stay, so run it again for further nodes. \
                No node needs ca-key.pem: keep it elsewhere.
                """)

        /// The value of `--hosts`. It remembers whether the flag was given, because otherwise a
        /// renewed certificate keeps its hosts.
        struct Hosts: ExpressibleByArgument {
            var text = "localhost,127.0.0.1,::1"
            var isGiven = false

            init() {}
            init(argument: String) { (text, isGiven) = (argument, true) }

            var defaultValueDescription: String { text }
        }

        private static let authorityDays = 3_650

        @Option(help: "The folder for the files.") var to: String
        @Option(help: "The nodes' numbers: 1,2,3.") var nodes: String
        @Option(help: "The names and addresses at which clients reach the nodes.")
        var hosts: Hosts = Hosts()
        @Option(
            help:
                "Only nodes whose certificates have the same are accepted. For a CA of several clusters."
        )
        var clusterId: String?
        @Option(help: "How long the nodes' certificates are valid.") var days = 730
        @Flag(
            help:
                "Replace certificates in the folder. Each keeps its hosts and cluster id unless given."
        )
        var renew = false

        private func list(_ text: String) -> [String] {
            text.split(separator: ",", omittingEmptySubsequences: false).map {
                $0.trimmingCharacters(in: CharacterSet(charactersIn: " []"))
            }
        }

        private var numbers: [UInt32] { list(nodes).compactMap { UInt32($0) }.filter { $0 > 0 } }

        func validate() throws {
            guard Set(numbers).count == list(nodes).count, numbers.count <= PeerSettings.nodeLimit
            else {
                throw ValidationError("nodes: must be different numbers from 1, such as 1,2,3")
            }
            if let host = list(hosts.text).first(where: { !Create.isHost($0) }) {
                throw ValidationError("hosts: '\(host)' is not a name or an address without a port")
            }
            guard clusterId.map({ Create.isName($0[...]) }) ?? true else {
                throw ValidationError("cluster-id: must be letters, digits and . _ -")
            }
            guard (1...Create.authorityDays).contains(days) else {
                throw ValidationError("days: must be from 1 to \(Create.authorityDays)")
            }
        }

        private static func isHost(_ text: String) -> Bool {
            NetworkAddress(host: text, port: 0).isLiteral || isName(text.trimmingPrefix("*."))
        }

        private static func isName(_ text: Substring) -> Bool {
            (1...253).contains(text.count)
                && text.allSatisfy {
                    $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
                }
        }

        func run() throws {
            do {
                try create()
            } catch let error as KraftError {
                complain(error.message)
                throw NodeExit.usage
            } catch {
                complain("\(error)")
                throw NodeExit.storage
            }
        }

        private func create() throws {
            let folder = Folder(to)
            try folder.make(isPrivate: true)
            let present = try folder.names()
            if !renew, let taken = numbers.first(where: { present.contains("node-\($0).pem") }) {
                throw KraftError(
                    .conflict, "\(folder.path(of: "node-\(taken).pem")) exists; --renew replaces it"
                )
            }
            var earlier: [UInt32: CertificateAuthority.Names] = [:]
            for node in numbers where present.contains("node-\(node).pem") {
                earlier[node] = try names(in: folder.path(of: "node-\(node).pem"))
            }
            let authority: CertificateAuthority
            if present.contains("ca.pem") || present.contains("ca-key.pem") {
                authority = try CertificateAuthority(
                    certificate: folder.path(of: "ca.pem"), key: folder.path(of: "ca-key.pem"))
            } else {
                if renew {
                    complain(
                        "\(to) has no CA, so nothing is renewed: this makes another CA, which no node trusts yet"
                    )
                }
                authority = try CertificateAuthority(days: Create.authorityDays)
                try write(authority.issued, as: "ca", folder)
            }
            for node in numbers { try issue(node, by: authority, replacing: earlier[node], folder) }
            if !present.contains("admin-token") {
                try write(
                    Cryptography.random(byteCount: 32).hex + "\n", to: "admin-token", folder,
                    isSecret: true)
            }
            let own = folder.path(of: "node-\(numbers[0])")
            print(
                """
                start each node with its own files, like node \(numbers[0]):
                  --tls-cert \(own).pem --tls-key \(own)-key.pem --tls-ca \(folder.path(of: "ca.pem")) \
                --admin-token-file \(folder.path(of: "admin-token"))
                """)
        }

        /// The hosts and cluster ids in an existing certificate. Nil if it is damaged and `--hosts`
        /// is given.
        private func names(in path: String) throws(KraftError) -> CertificateAuthority.Names? {
            do throws(KraftError) {
                return try CertificateAuthority.Names(in: path)
            } catch {
                guard hosts.isGiven else {
                    throw KraftError(
                        .configuration,
                        "\(error.message); give --hosts, and --cluster-id if it had one")
                }
                say("\(error.message); nothing of it is kept")
                return nil
            }
        }

        private func issue(
            _ node: UInt32, by authority: CertificateAuthority,
            replacing earlier: CertificateAuthority.Names?, _ folder: Folder
        ) throws {
            let keptHosts: [String]? = earlier?.hosts.filter { Create.isHost($0) }
            let keptID: String? = earlier?.clusterIDs.first { Create.isName($0[...]) }
            let given = list(hosts.text)
            let issued = try authority.issue(
                "Kraft node \(node)", hosts: hosts.isGiven ? given : keptHosts ?? given,
                clusterID: clusterId ?? keptID, days: days)
            try write(issued, as: "node-\(node)", folder)
            guard let earlier else { return }
            // Read back, because an address can be written in several ways.
            let current = try CertificateAuthority.Names(in: folder.path(of: "node-\(node).pem"))
            for change in Create.changes(from: earlier, to: current) {
                say("node \(node) \(change)")
            }
        }

        /// What a renewed certificate keeps, drops and gains.
        static func changes(
            from old: CertificateAuthority.Names, to new: CertificateAuthority.Names
        ) -> [String] {
            func compare(_ kind: String, _ old: [String], _ new: [String]) -> [String] {
                let parts: [(verb: String, names: [String])] = [
                    ("keeps", old.filter { new.contains($0) }),
                    ("drops", old.filter { !new.contains($0) }),
                    ("gains", new.filter { !old.contains($0) }),
                ]
                return parts.filter { !$0.names.isEmpty }.map { part in
                    let plural = part.names.count == 1 ? "" : "s"
                    return "\(part.verb) the \(kind)\(plural) " + part.names.joined(separator: ",")
                }
            }
            return compare("host", old.hosts, new.hosts)
                + compare("cluster id", old.clusterIDs, new.clusterIDs)
        }

        private func write(_ issued: CertificateAuthority.Issued, as name: String, _ folder: Folder)
            throws
        {
            try write(issued.key, to: "\(name)-key.pem", folder, isSecret: true)
            try write(issued.certificate, to: "\(name).pem", folder, isSecret: false)
        }

        /// Replaces a file atomically, because a node may be reading it.
        private func write(_ text: String, to name: String, _ folder: Folder, isSecret: Bool) throws
        {
            try folder.replace(name, by: Array(text.utf8), isPrivate: isSecret)
            say("wrote \(folder.path(of: name))")
        }
    }
}

import KraftMultiRaft

/// What nodes with an HTTP port tell each other when they connect: the address of that port, how
/// the cluster maps keys to groups, whether it has a directory, where the node is, and which
/// version it runs.
///
/// The text form is a list such as `http=127.0.0.1:8001;router=hash;groups=8`. Every part is
/// optional, and unknown names are ignored.
package struct NodeInfo: Hashable, Sendable {
    /// The address of the node's HTTP port, as `host:port`.
    package var http: String?
    /// The routing that the cluster was bootstrapped with.
    package var routing: Routing?
    /// Whether the cluster has a directory: the group that records nodes and groups, and places
    /// replicas.
    package var hasDirectory = false
    /// Up to 64 of `A-Z a-z 0-9 . _ -`; nil if the node wasn't given one.
    package var datacenter: String?
    /// The program's version, in the characters of a datacenter's name; nil if it doesn't say.
    package var version: String?
    /// Whether the node places replicas by hand unless it is told otherwise.
    package var isManualByDefault = false
    /// Whether the node uses tokens and TLS; nil if it doesn't say.
    package var protection: Protection?

    /// The name of a router, and the number of its groups.
    package struct Routing: Hashable, Sendable {
        package var router: String
        package var groupCount: Int

        package init(router: String, groupCount: Int) {
            (self.router, self.groupCount) = (router, groupCount)
        }
    }

    /// The most that a handshake can carry.
    static let sizeLimitBytes = 256

    package init(
        http: String? = nil, routing: Routing? = nil, hasDirectory: Bool = false,
        datacenter: String? = nil, version: String? = nil, isManualByDefault: Bool = false
    ) {
        (self.http, self.routing) = (http, routing)
        (self.hasDirectory, self.datacenter) = (hasDirectory, datacenter)
        (self.version, self.isManualByDefault) = (version, isManualByDefault)
    }

    /// Reads the parts that this version knows. There may be none.
    package init(_ text: String) {
        var fields: [Substring: Substring] = [:]
        for part in text.split(separator: ";") {
            guard let equals = part.firstIndex(of: "=") else { continue }
            fields[part[..<equals]] = part[part.index(after: equals)...]
        }
        http = fields["http"].flatMap { NodeInfo.isAddress($0) ? String($0) : nil }
        if let router = fields["router"], let count = fields["groups"].flatMap({ Int($0) }) {
            routing = Routing(router: String(router), groupCount: count)
        }
        hasDirectory = fields["directory"] == "1"
        datacenter = fields["datacenter"].flatMap {
            ControlConfiguration.isDatacenter(String($0)) ? String($0) : nil
        }
        version = fields["version"].flatMap {
            ControlConfiguration.isDatacenter(String($0)) ? String($0) : nil
        }
        isManualByDefault = fields["manual"] == "1"
        protection = Protection(info: text)
    }

    /// Strict, because the address becomes part of a URL.
    private static func isAddress(_ text: Substring) -> Bool {
        guard let colon = text.lastIndex(of: ":"), colon > text.startIndex,
            let port = UInt16(text[text.index(after: colon)...]), port > 0
        else { return false }
        return text.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "-"),
                UInt8(ascii: "_"), UInt8(ascii: ":"), UInt8(ascii: "["), UInt8(ascii: "]"):
                true
            default: false
            }
        }
    }

    /// The text form, of at most 256 bytes. The version and then the address are left out if they
    /// don't fit.
    package var text: String {
        var parts = routing.map { ["router=\($0.router)", "groups=\($0.groupCount)"] } ?? []
        if hasDirectory { parts.append("directory=1") }
        if let datacenter { parts.append("datacenter=\(datacenter)") }
        if isManualByDefault { parts.append("manual=1") }
        if let protection { parts.append(protection.info) }
        // No node reads this part, but the wire format has it.
        if version != nil { parts.append("commands=1") }
        let address = http.map { ["http=\($0)"] } ?? []
        let choices = [
            address + parts + (version.map { ["version=\($0)"] } ?? []), address + parts,
        ]
        let texts = choices.map { $0.joined(separator: ";") }
        return texts.first { $0.utf8.count <= NodeInfo.sizeLimitBytes }
            ?? parts.joined(separator: ";")
    }
}

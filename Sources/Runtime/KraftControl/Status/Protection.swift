/// A node's settings for access tokens and TLS, in the form that it publishes to its peers.
///
/// The settings travel in the node's info text, such as `auth=2;tls=1`. `ClusterHealth` compares
/// them and reports any difference, because a cluster is only as safe as its least protected node.
package struct Protection: Hashable, Sendable {
    package enum Tokens: String, Sendable {
        case off = "0"
        case optional = "1"
        case required = "2"
    }

    package let tokens: Tokens
    /// "0" without TLS. Otherwise "1", and the initials of the ports that take plain connections
    /// too.
    package let tls: String

    package init(tokens: Tokens, tls: String) { (self.tokens, self.tls) = (tokens, tls) }

    /// Nil for a node that doesn't say, such as one without a server.
    package init?(info: String) {
        guard let tokens = info.part("auth").flatMap(Tokens.init), let tls = info.part("tls")
        else { return nil }
        (self.tokens, self.tls) = (tokens, tls)
    }

    package var info: String { "auth=\(tokens.rawValue);tls=\(tls)" }

    /// A sentence for each setting in which another node differs.
    package func differences(to other: Protection, of node: NodeID) -> [String] {
        var sentences: [String] = []
        if other.tokens != tokens {
            sentences.append("node \(node) \(other.tokenUse), and this node \(tokenUse)")
        }
        if other.tls != tls {
            sentences.append(
                other.tlsUse == tlsUse
                    ? "TLS is optional on other ports of node \(node) than of this node"
                    : "node \(node) \(other.tlsUse), and this node \(tlsUse)")
        }
        return sentences
    }

    /// A warning if two nodes' infos name different CAs. Their open connection wouldn't show that.
    static func authorityWarning(own: String, other: String, of node: NodeID) -> String? {
        guard let ours = own.part("ca"), let theirs = other.part("ca"), ours != theirs else {
            return nil
        }
        return
            "node \(node) trusts other CAs than this node (\(theirs.prefix { $0 != "." }) there, "
            + "\(ours.prefix { $0 != "." }) here); give all nodes the same CA file before you replace a certificate"
    }

    private var tokenUse: String {
        switch tokens {
        case .off: "serves all data without tokens"
        case .optional: "lets requests without a token pass"
        case .required: "requires tokens"
        }
    }

    private var tlsUse: String {
        switch tls {
        case "0": "has no TLS"
        case "1": "requires TLS"
        default: "also takes connections without TLS"
        }
    }
}

import KraftLoop

/// Derives each port's TLS settings from the configuration, and refuses ports that would let any
/// machine in. Ports that are open on purpose get warnings, in the log and in `ClusterHealth`.
extension KraftConfiguration {
    /// The TLS settings of the port with this name, such as `peer` or `client`. Nil without TLS.
    package func encryption(of port: String, as role: TLSRole = .server) -> Encryption? {
        tls.map { Encryption($0, role, isOptional: tlsOptional.contains(port), port: port) }
    }

    /// Throws `configuration` if a port would let any machine in, and nothing says that this is meant.
    /// Tokens don't guard the peer port, because a node that gets in can make its own.
    ///
    /// - Parameter address: Where the port would listen, with its name resolved.
    package func checkProtection(of port: String, at address: NetworkAddress) throws(KraftError) {
        let isPeerPort: Bool = port == "peer"
        guard !address.isLoopback, !isInsecure, isPeerPort ? tls == nil : gate == nil else {
            return
        }
        let remedy: String =
            isPeerPort
            ? "needs TLS, or any machine could join. Give --tls-cert, --tls-key and --tls-ca "
                + "(in Swift, KraftConfiguration.tls)"
            : "needs tokens, or any machine could read and change all data. Give --admin-token-file "
                + "(in Swift, KraftConfiguration.gate)"
        throw KraftError(
            .configuration,
            "the \(port) port at \(address) is beyond loopback, so it \(remedy); 'kraft-node cert "
                + "create' makes the files. If only trusted machines reach it, give --insecure "
                + "(KRAFT_INSECURE=1, KraftConfiguration.isInsecure). See docs/guides/security.md")
    }

    /// Checks all ports of the node itself. Blocks while names are looked up. A name that can't be
    /// resolved fails later, when its port is opened.
    func checkProtection() throws(KraftError) {
        for (port, listen) in ports {
            if let address = try? listen.local() { try checkProtection(of: port, at: address) }
        }
    }

    /// A warning if other machines can reach the port and it lacks protection; otherwise nil.
    package func exposure(of port: String, at address: NetworkAddress) -> String? {
        guard !address.isLoopback else { return nil }
        let isEncrypted = tls != nil && !tlsOptional.contains(port)
        let open = "the \(port) port at \(address) is open beyond loopback"
        if port == "peer" {
            return isEncrypted ? nil : "\(open) without authentication: anybody can pose as a node"
        }
        guard gate?.isOptional == false else {
            return "\(open) without authentication: anybody can read and change data"
        }
        return isEncrypted ? nil : "\(open) without TLS: tokens and data travel in the clear"
    }

    /// The warnings for all ports in this configuration.
    var exposures: [String] { ports.compactMap { exposure(of: $0.name, at: $0.listen) } }

    /// Leaves out the peer ports of a custom transport, which must protect its peers itself.
    private var ports: [(name: String, listen: NetworkAddress)] {
        let peers = parts.map(\.configuration).filter { $0.makeTransport == nil }
        let ports: [(String, String)] =
            peers.map { ("peer", $0.listen) } + (clientListen.map { [("client", $0)] } ?? [])
        return ports.compactMap { name, listen in NetworkAddress(listen).map { (name, $0) } }
    }

    /// The host names under which this node is configured, in lower case.
    package var ownNames: [String] {
        let addresses: [String?] = [listen, advertise, peers[node], clientListen, clientAdvertise]
        return addresses.compactMap { $0.flatMap { NetworkAddress($0) }?.host.lowercased() }
    }

    func validateTLS() throws(KraftError) {
        guard let tls else { return }
        try check(tls.source.term != nil, "tls: is a client's; a node needs a certificate")
        try check(
            makeTransport == nil || tlsOptional.contains("peer"),
            "tls: can't protect another transport; add \"peer\" to tlsOptional")
    }
}

extension CertificateTerm {
    private static let warningSeconds = 30 * 86_400

    /// A warning that begins 30 days before the certificate expires. It is urgent only in the last
    /// quarter of the certificate's lifetime, because certificates that are renewed automatically
    /// may be valid for less than 30 days in all.
    func warning(atUnixSeconds now: Int) -> (text: String, isUrgent: Bool)? {
        let rest = end - now
        guard rest <= CertificateTerm.warningSeconds else { return nil }
        let time = rest >= 2 * 86_400 ? "\(rest / 86_400) days" : "\(rest / 3_600) h"
        let what = rest > 0 ? "expires in \(time)" : "has expired"
        return ("the TLS certificate \(subject) \(what)", rest < (end - start) / 4)
    }
}

extension Protection {
    package init(_ configuration: KraftConfiguration) {
        let initials = configuration.tlsOptional.compactMap(\.first).filter(\.isLetter).sorted()
        self.init(
            tokens: configuration.gate.map { $0.isOptional ? .optional : .required } ?? .off,
            tls: configuration.tls == nil ? "0" : "1" + String(initials.prefix(8)))
    }
}

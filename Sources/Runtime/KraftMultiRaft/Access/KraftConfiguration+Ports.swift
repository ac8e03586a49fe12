import KraftLoop

/// Derives each port's TLS settings from the configuration, and finds ports that other machines can
/// reach without authentication or TLS. The warnings are logged at start and shown in
/// `ClusterHealth`.
extension KraftConfiguration {
    /// The TLS settings of the port with this name, such as `peer` or `client`. Nil without TLS.
    package func encryption(of port: String, as role: TLSRole = .server) -> Encryption? {
        tls.map { Encryption($0, role, isOptional: tlsOptional.contains(port), port: port) }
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

    /// The warnings for all ports in this configuration. A custom transport may protect its peers
    /// itself.
    var exposures: [String] {
        let peers = parts.map(\.configuration).filter { $0.makeTransport == nil }
        let ports =
            peers.map { ("peer", $0.listen) } + (clientListen.map { [("client", $0)] } ?? [])
        return ports.compactMap { port, listen in
            NetworkAddress(listen).flatMap { exposure(of: port, at: $0) }
        }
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

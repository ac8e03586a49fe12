import Logging

@_exported import struct KraftBase.KraftError
@_exported import class KraftLoop.TLSCertificates

extension TLSCertificates {
    /// Loads the certificate of a node, for `KraftConfiguration.tls`. All files are PEM.
    ///
    /// The files are read again within a second when they change. If they can't be used then, the
    /// error is logged, and the earlier files stay in force.
    ///
    /// - Parameter certificate: The path of the node's certificate, followed by its issuers. It
    ///   must have the URI `kraft://node` or `kraft://node/NAME` among its alternative names. Two
    ///   nodes accept each other if they share such a name.
    /// - Parameter key: The path of the private key, which must have no password.
    /// - Parameter authorities: The path of one or more CAs that issue the certificates of nodes.
    /// - Parameter logger: Gets reloads and failed handshakes.
    /// - Throws: `configuration`, with the file and what is wrong with it.
    public static func node(
        certificate: String, key: String, authorities: String,
        logger: Logger = Logger(label: "kraft")
    ) throws(KraftError) -> TLSCertificates {
        TLSCertificates(try TLSSource(paths: [authorities, certificate, key], logger: logger))
    }

    /// Loads the CAs with which a client verifies the nodes.
    ///
    /// - Parameter authorities: The path of a PEM file with the CAs, which is read again when it
    ///   changes. Nil means the system's CAs.
    /// - Parameter logger: Gets reloads of the file.
    /// - Throws: `configuration`, with what is wrong with the file.
    public static func client(
        authorities: String? = nil, logger: Logger = Logger(label: "kraft")
    ) throws(KraftError) -> TLSCertificates {
        TLSCertificates(try TLSSource(paths: authorities.map { [$0] } ?? [], logger: logger))
    }
}

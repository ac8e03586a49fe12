import Logging

@_exported import struct KraftBase.KraftError
@_exported import class KraftLoop.TLSCertificates

extension TLSCertificates {
    /// The certificate of a node, for `KraftConfiguration.tls`. All files are PEM.
    ///
    /// The files are read again within a second when they change. If they can't be used then, that is logged, and the
    /// earlier ones stay in force.
    ///
    /// - `certificate`: the node's, followed by its issuers. It must have the URI `kraft://node` or `kraft://node/NAME`
    ///   among its alternative names. Two nodes accept each other if they share such a name.
    /// - `key`: without a password.
    /// - `authorities`: one or more CAs that issue the certificates of nodes.
    ///
    /// Throws `configuration` with the file and what is wrong with it.
    public static func node(
        certificate: String, key: String, authorities: String,
        logger: Logger = Logger(label: "kraft")
    ) throws(KraftError) -> TLSCertificates {
        TLSCertificates(try TLSSource(paths: [authorities, certificate, key], logger: logger))
    }

    /// What a client needs to recognize the nodes.
    ///
    /// - `authorities`: a PEM file with their CAs, which is read again when it changes. Nil means those of the system.
    ///
    /// Throws `configuration` with what is wrong with the file.
    public static func client(
        authorities: String? = nil, logger: Logger = Logger(label: "kraft")
    ) throws(KraftError) -> TLSCertificates {
        TLSCertificates(try TLSSource(paths: authorities.map { [$0] } ?? [], logger: logger))
    }
}

import CKraftOpenSSL
import KraftBase

/// A small CA that issues the certificates of nodes, with keys on the curve P-256. It lets an
/// operator set up TLS with `kraft-node cert`, and no other tool.
package struct CertificateAuthority {
    /// A certificate and its key, in PEM.
    package struct Issued {
        package let certificate: String
        package let key: String
    }

    /// What a node's certificate was issued for.
    package struct Names {
        package let hosts: [String]
        /// `issue` writes at most one.
        package let clusterIDs: [String]

        /// Reads the first certificate in a file.
        package init(in path: String) throws(KraftError) {
            let certificate = try Certificate.all(in: WatchedFile(path))[0]
            hosts = certificate.hosts
            clusterIDs = certificate.nodeNames.sorted()
                .map { String($0.dropFirst(Certificate.nodeName.count + 1)) }.filter { !$0.isEmpty }
        }
    }

    /// Certificates are valid this long before they are made, because clocks differ.
    private static let leadSeconds = 3_600

    private let certificate: Certificate
    private let key: PrivateKey

    /// Makes a CA.
    package init(days: Int) throws(KraftError) {
        key = PrivateKey()
        // A unique name, so that two CAs in one file aren't mistaken for each other.
        certificate = try CertificateAuthority.sign(
            key, name: "Kraft CA \(Cryptography.random(byteCount: 4).hex)", days: days, by: nil,
            [
                (NID_basic_constraints, "critical,CA:TRUE,pathlen:0"),
                (NID_key_usage, "critical,keyCertSign,cRLSign"),
            ])
    }

    /// Reads a CA from two files.
    package init(certificate path: String, key keyPath: String) throws(KraftError) {
        let keyFile = try WatchedFile(keyPath)
        let key = try PrivateKey(in: keyFile)
        let all = try Certificate.all(in: WatchedFile(path))
        defer { ERR_clear_error() }
        guard let own = all.first(where: { X509_check_private_key($0.handle, key.handle) == 1 })
        else { throw keyFile.fault("isn't the key of a certificate in \(path)") }
        (certificate, self.key) = (own, key)
    }

    /// The CA's own certificate and key.
    package var issued: Issued { Issued(certificate: certificate.pem, key: key.pem) }

    /// Creates a key and a certificate for a node, valid for both ends of a connection.
    ///
    /// - Parameter hosts: The names and addresses at which clients reach the node. None may have a
    ///   comma.
    /// - Parameter clusterID: Nil if all nodes with a certificate of this CA belong together.
    package func issue(
        _ name: String, hosts: [String], clusterID: String?, days: Int
    ) throws(KraftError) -> Issued {
        let names = hosts.map { Certificate.alternativeName(for: $0) }
        let nodeURI = "URI:\(Certificate.nodeName)" + (clusterID.map { "/\($0)" } ?? "")
        let own = PrivateKey()
        let signed = try CertificateAuthority.sign(
            own, name: name, days: days, by: self,
            [
                (NID_basic_constraints, "critical,CA:FALSE"),
                (NID_key_usage, "critical,digitalSignature"),
                (NID_ext_key_usage, "serverAuth,clientAuth"),
                (NID_subject_alt_name, (names + [nodeURI]).joined(separator: ",")),
                (NID_authority_key_identifier, "keyid"),
            ])
        return Issued(certificate: signed.pem, key: own.pem)
    }

    /// - Parameter issuer: Nil for a self-signed certificate.
    private static func sign(
        _ key: PrivateKey, name: String, days: Int, by issuer: CertificateAuthority?,
        _ extensions: [(kind: Int32, text: String)]
    ) throws(KraftError) -> Certificate {
        func check(_ isDone: Bool) throws(KraftError) {
            guard !isDone else { return }
            throw KraftError(.configuration, "no certificate for \(name): \(lastOpenSSLError())")
        }
        ERR_clear_error()
        let result = Certificate(made(X509_new()))
        let (own, parent) = (result.handle, issuer?.certificate.handle ?? result.handle)
        let serial = Cryptography.random(byteCount: 8).reduce(0) { $0 << 8 | UInt64($1) }
        try check(
            X509_set_version(own, Int(X509_VERSION_3)) == 1
                && ASN1_INTEGER_set_uint64(X509_get_serialNumber(own), serial | 1 << 63) == 1
                && X509_time_adj_ex(X509_getm_notBefore(own), 0, -leadSeconds, nil) != nil
                && X509_time_adj_ex(X509_getm_notAfter(own), Int32(days), 0, nil) != nil
                && X509_set_pubkey(own, key.handle) == 1)
        try check(
            X509_NAME_add_entry_by_txt(
                X509_get_subject_name(own), "CN", MBSTRING_ASC, name, -1, -1, 0) == 1
                && X509_set_issuer_name(own, X509_get_subject_name(parent)) == 1)
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, parent, own, nil, nil, 0)
        for (kind, text) in [(NID_subject_key_identifier, "hash")] + extensions {
            let added = X509V3_EXT_conf_nid(nil, &context, kind, text)
            defer { X509_EXTENSION_free(added) }
            try check(added != nil && X509_add_ext(own, added, -1) == 1)
        }
        try check(X509_sign(own, (issuer?.key ?? key).handle, EVP_sha256()) > 0)
        return result
    }
}

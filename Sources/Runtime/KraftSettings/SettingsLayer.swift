/// Invalid settings of `kraft-node run`. Each line names a setting and where it came from.
package struct SettingsError: Error, Equatable, CustomStringConvertible {
    package var lines: [String]
    package var description: String { lines.joined(separator: "\n") }

    package init(_ line: String) { lines = [line] }
    package init(lines: [String]) { self.lines = lines }
}

/// The unparsed settings of `kraft-node run` from one source: the flags, the environment or the
/// file. `SettingsReader` takes each setting from the first layer that has it.
package struct SettingsLayer: Equatable {
    /// The text of one setting, and a description of where it was found.
    package struct Entry: Equatable {
        var text: String
        var origin: String
        /// Whether the value was quoted in the file, so that the text `null` is meant literally.
        var isQuoted = false
        /// Whether the value is YAML's null.
        var isNull = false

        package init(text: String, origin: String, isQuoted: Bool = false, isNull: Bool = false) {
            (self.text, self.origin, self.isQuoted, self.isNull) = (text, origin, isQuoted, isNull)
        }
    }

    /// Variables that the commands or a container system use.
    private static let otherVariables: [String] = [
        "KRAFT_CONFIG", "KRAFT_URL", "KRAFT_TOKEN", "KRAFT_LOCK_TOKEN", "KRAFT_PORT",
    ]

    package var entries: [SettingsField: Entry] = [:]
    /// Errors in the source itself, such as an unknown key.
    package var problems: [String] = []
    package var warnings: [String] = []
    /// Unknown variables that seem to mean a security setting.
    var misspellings: [String: SettingsField] = [:]

    /// Reads the environment. Unknown names are no error, because container systems set `KRAFT_…`
    /// variables of their own.
    package init(environment: [String: String]) {
        let names = SettingsField.allCases.map(\.environmentName) + ["KRAFT_CONFIG"]
        for (name, text) in environment.sorted(by: { $0.key < $1.key })
        where name.uppercased().hasPrefix("KRAFT_") {
            let word = String(name.dropFirst(6))
            if let field = SettingsField(named: word) {
                guard name == field.environmentName || environment[field.environmentName] == nil
                else { continue }
                entries[field] = Entry(text: text, origin: name)
            } else if SettingsLayer.otherVariables.contains(name) {
                continue
            } else if let meant = SettingsLayer.protection(meantBy: name.uppercased()) {
                misspellings[name] = meant
            } else if names.contains(where: name.uppercased().resembles) {
                let meant: String? = word.correction(among: names.map { String($0.dropFirst(6)) })
                let hint: String = meant.map { "; did you mean KRAFT_\($0)?" } ?? ""
                warnings.append("\(name) is no setting\(hint)")
            }
        }
    }

    private static func protection(meantBy name: String) -> SettingsField? {
        // Kubernetes sets such variables for each service, which may be called kraft-tls.
        guard !name.contains("_SERVICE_"), !name.contains("_PORT") else { return nil }
        let closest: SettingsField? = SettingsField.protections.first {
            name.hasPrefix($0.environmentName) || name.resembles($0.environmentName)
        }
        if let closest { return closest }
        let words: [Substring] = name.split { $0 == "_" || $0 == "-" }.dropFirst().map { $0 }
        if words.contains(where: { $0.contains("TOKEN") || $0 == "PASSWORD" }) || words == ["AUTH"]
        {
            return .adminTokenFile
        }
        let isOfTLS: Bool = ["TLS", "SSL", "CERT", "CA"].contains(words.first ?? "")
        return isOfTLS && !name.resembles(SettingsField.tlsOptional.environmentName)
            ? .tlsCertificate : nil
    }

    package init(flags: [(SettingsField, String?)]) {
        for case (let field, let text?) in flags {
            entries[field] = Entry(text: text, origin: "--\(field.rawValue)")
        }
    }
}

import Foundation
import KraftSettings
import Yams

/// Reads the YAML file of `kraft-node run --config` into a layer: the unparsed text of each setting
/// from one source. It is lenient about encodings and spellings, and collects problems with single
/// keys instead of throwing, so that the user sees all of them at once.
extension SettingsLayer {
    private static let sizeLimitBytes = 256 << 10
    /// Limits that protect the YAML parser: each alias can multiply its work, and each bracket
    /// deepens its stack.
    private static let aliasLimit = 16
    private static let bracketLimit = 1_000

    /// Reads a file in UTF-8, UTF-16 or UTF-32. Comments may be in any encoding.
    init(file: String) throws(SettingsError) {
        let data: Data
        do {
            let handle = try FileHandle(forReadingFrom: URL(fileURLWithPath: file))
            data = try handle.read(upToCount: SettingsLayer.sizeLimitBytes + 1) ?? Data()
        } catch {
            let isThere = FileManager.default.fileExists(atPath: file)
            throw SettingsError("config: '\(file)' \(isThere ? "can't be read" : "doesn't exist")")
        }
        guard data.count <= SettingsLayer.sizeLimitBytes else {
            throw SettingsError("config: '\(file)' has over \(SettingsLayer.sizeLimitBytes) bytes")
        }
        try self.init(yaml: SettingsLayer.decoded(data), file: file)
        if entries.isEmpty { warnings.append("config: '\(file)' has no settings") }
    }

    /// A file begins with a byte order mark or with ASCII, so its first bytes tell the encoding.
    static func decoded(_ data: Data) -> String {
        let start = Array(data.prefix(4)) + [1, 1, 1, 1]
        let encoding: String.Encoding? =
            switch (start[0], start[1], start[2], start[3]) {
            case (0, 0, _, _): .utf32BigEndian
            case (_, _, 0, 0): .utf32LittleEndian
            case (0xFE, 0xFF, _, _), (0, _, _, _): .utf16BigEndian
            case (0xFF, 0xFE, _, _), (_, 0, _, _): .utf16LittleEndian
            default: nil
            }
        return encoding.flatMap { String(data: data, encoding: $0) }
            ?? String(decoding: data, as: UTF8.self)
    }

    /// Reads YAML: one mapping of flag names to scalars. Settings with several items may be lists,
    /// and `peers` may have mappings of ids to addresses.
    init(yaml: String, file: String) throws(SettingsError) {
        self.init(flags: [])
        guard let root = try SettingsLayer.parse(yaml, file), root != Node(""), root.null == nil
        else { return }
        guard let mapping = root.mapping else {
            throw SettingsError(
                "\(file): must be a mapping of settings, with lines such as 'id: 1'")
        }
        for (key, value) in mapping {
            let name = String(key.string?.prefix(100) ?? "?")
            guard let field = SettingsField(named: name) else {
                let hint = name.suggestion(among: SettingsField.allCases.map(\.rawValue))
                problems.append("\(file): unknown key '\(name)'\(hint)")
                continue
            }
            let text = SettingsLayer.text(of: value, field: field)
            if entries[field] != nil {
                problems.append("\(file): \(name) is given twice")
            } else if let text, text.contains("\u{FFFD}") {
                problems.append("\(file): \(name) isn't UTF-8; save the file as UTF-8")
            } else if let text {
                let style = value.scalar?.style
                entries[field] = Entry(
                    text: text, origin: "\(name) in \(file)",
                    isQuoted: style == .singleQuoted || style == .doubleQuoted,
                    isNull: value.null != nil)
            } else {
                let form =
                    field == .peers
                    ? "lines such as '1: host:7001'"
                    : field.declaration.kind == .list ? "a list of texts" : "one value"
                problems.append("\(file): \(name) has a value of the wrong kind; write \(form)")
            }
        }
    }

    private static func parse(_ yaml: String, _ file: String) throws(SettingsError) -> Node? {
        // Remove the byte order mark and no-break spaces that text copied from web pages may have.
        let yaml = yaml.trimmingPrefix("\u{FEFF}").replacing(
            /(?m)(^|:)\u{A0}+/.matchingSemantics(.unicodeScalar)
        ) {
            $0.0.replacing("\u{A0}", with: " ")
        }
        let anchors = Set(yaml.matches(of: /&([\w-]+)/).map(\.1))
        let aliases = yaml.matches(of: /\*([\w-]+)/).count { anchors.contains($0.1) }
        guard aliases <= aliasLimit else {
            throw SettingsError(
                "\(file): has \(aliases) aliases, and the limit is \(aliasLimit); write the values out"
            )
        }
        guard yaml.matches(of: /[\[{]|[-?]\s/).count <= bracketLimit else {
            throw SettingsError("\(file): has over \(bracketLimit) lists, items and mappings")
        }
        do {
            return try compose(yaml: String(yaml))
        } catch {
            let hint = yaml.contains(/(?m)^ *\t/) ? "; indent with spaces, not tabs" : ""
            let words = "\(error)".split(whereSeparator: \.isNewline).map(\.trimmed).filter {
                $0 != "^"
            }
            throw SettingsError(
                "\(file): not valid YAML: \(words.joined(separator: " ").prefix(400))\(hint)")
        }
    }

    /// A value as a flag would give it, with commas between a list's items. Nil if the setting
    /// can't have such a value.
    private static func text(of node: Node, field: SettingsField) -> String? {
        if let scalar = node.scalar { return scalar.string }
        guard field.declaration.kind == .list else { return nil }
        let nodes = node.sequence.map(Array.init) ?? [node]
        let items = nodes.compactMap {
            $0.scalar?.string ?? (field == .peers ? peers(in: $0) : nil)
        }
        return items.count == nodes.count ? items.joined(separator: ",") : nil
    }

    /// Reads `1: host:7001`, and `id: 1` with `address: host:7001` or with `host` and `port`.
    private static func peers(in node: Node) -> String? {
        guard let mapping = node.mapping else { return nil }
        let pairs = mapping.compactMap { key, value in
            key.scalar.flatMap { key in value.scalar.map { (key.string.lowercased(), $0.string) } }
        }
        guard pairs.count == mapping.count else { return nil }
        let fields = Dictionary(pairs) { first, _ in first }
        guard let id = fields["id"] else {
            return pairs.map { "\($0)=\($1)" }.joined(separator: ",")
        }
        let port = fields["port"].map { ":\($0)" } ?? ""
        guard let host = fields["address"] ?? fields["addr"] ?? fields["host"],
            pairs.count == (port.isEmpty ? 2 : 3)
        else { return nil }
        return "\(id)=\(host)\(port)"
    }
}

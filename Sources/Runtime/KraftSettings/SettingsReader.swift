import KraftBase

/// Parses the settings of `kraft-node run` and of a program's `ConfigReader`. It takes each
/// setting from the first layer (flags, environment or file) that sets it.
///
/// An invalid setting doesn't throw. It is recorded and reads as if it weren't set, so that
/// `finish` can report all problems together.
package final class SettingsReader {
    private let layers: [SettingsLayer]
    /// Each setting from the first layer in which it is set, and the index of that layer.
    private var found: [SettingsField: (entry: SettingsLayer.Entry, layerIndex: Int)] = [:]
    private var problems: [(field: SettingsField?, line: String)]
    package var warnings: [String]

    /// - `layers`: in order of precedence, the highest first.
    package init(layers: [SettingsLayer], environment: [String: String] = [:]) {
        self.layers = layers
        problems = layers.flatMap(\.problems).map { (nil, $0) }
        warnings = layers.flatMap(\.warnings)
        let texts = SettingsText(environment: environment)
        for field in SettingsField.allCases {
            for (index, layer) in layers.enumerated() {
                guard var entry = layer.entries[field] else { continue }
                do throws(SettingsError) {
                    guard
                        let text = try texts.value(
                            of: entry, isPath: field.declaration.kind == .path)
                    else {
                        continue
                    }
                    // Quotes keep the blanks of a cluster's id, so that any cluster can be joined.
                    let isExact =
                        field == .clusterID && entry.isQuoted && text == entry.text.trimmed
                    if !isExact { entry.text = text }
                    found[field] = (entry, index)
                } catch {
                    problems.append((field, "\(field.rawValue) (\(entry.origin)): \(error)"))
                }
                break
            }
        }
        for (name, meant) in layers.flatMap(\.misspellings).sorted(by: { $0.key < $1.key }) {
            let line: String = "\(name) is no setting; did you mean \(meant.environmentName)?"
            // Beside the true setting, the variable may serve a script or a template.
            if found[meant] == nil { problems.append((nil, line)) } else { warnings.append(line) }
        }
    }

    package func text(_ field: SettingsField) -> String? { found[field]?.entry.text }

    /// The index of the layer that sets the field.
    package func position(of field: SettingsField) -> Int? { found[field]?.layerIndex }

    /// Whether the field is named somewhere, but has no value.
    package func isEmpty(_ field: SettingsField) -> Bool {
        found[field] == nil && layers.contains { $0.entries[field] != nil }
    }

    package func isWrong(_ field: SettingsField) -> Bool { problems.contains { $0.field == field } }

    /// Records a problem with a setting.
    package func refuse(_ field: SettingsField, _ words: String) {
        let origin = found[field].map { " (\($0.entry.origin))" } ?? ""
        problems.append((field, "\(field.rawValue)\(origin): \(words)"))
    }

    /// Throws one error with all recorded problems, if there are any.
    package func finish() throws(SettingsError) {
        guard problems.isEmpty else { throw SettingsError(lines: problems.map(\.line.visible)) }
    }

    /// Uses a setting's raw text, without trimming or expanding it, if `isInUse` says that an
    /// existing data folder was made with that text.
    package func keepLiteral(_ field: SettingsField, if isInUse: (String) -> Bool) {
        guard let index = layers.firstIndex(where: { $0.entries[field] != nil }),
            let entry = layers[index].entries[field], entry.text != text(field), isInUse(entry.text)
        else { return }
        problems.removeAll { $0.field == field }
        found[field] = (entry, index)
        warnings.append(
            "\(field.rawValue) (\(entry.origin)): '\(entry.text)' is taken literally, because the data "
                + "folder was made with it")
    }

    /// The paths that lower layers give for a setting, and that a variable hides. An image may set the
    /// variable without the knowledge of whoever wrote the file.
    package func pathsHidden(byVariableOf field: SettingsField, environment: [String: String])
        -> [(path: String, origin: String)]
    {
        guard let (entry, index) = found[field], environment[entry.origin] != nil else { return [] }
        return layers[(index + 1)...].compactMap { $0.entries[field] }.compactMap { hidden in
            let path: String?
            do {
                path = try SettingsText(environment: environment).value(of: hidden, isPath: true)
            } catch {
                path = hidden.text
            }
            guard let path, ![path, path + "/"].contains(entry.text), path != entry.text + "/"
            else { return nil }
            return (path, hidden.origin)
        }
    }

    // MARK: Values

    /// Parses a setting; nil if it is unset or invalid. `expected` describes valid values in the
    /// error message.
    package func optional<Value>(
        _ field: SettingsField, _ expected: String, _ parse: (String) -> Value?
    ) -> Value? {
        guard let text = text(field) else { return nil }
        let value = parse(text)
        if value == nil { refuse(field, "'\(text.prefix(200))' is not \(expected)") }
        return value
    }

    /// Like `optional`, but falls back to the setting's default.
    package func value<Value>(
        _ field: SettingsField, _ expected: String, _ parse: (String) -> Value?
    ) -> Value {
        guard
            let value = optional(field, expected, parse)
                ?? field.declaration.standard.flatMap(parse)
        else { preconditionFailure("the default of \(field.rawValue) must be valid") }
        return value
    }

    /// Parses a setting that must be one of these words, ignoring case.
    package func choice<Value>(_ field: SettingsField, _ words: KeyValuePairs<String, Value>)
        -> Value
    {
        value(field, words.map(\.key).joined(separator: " or ")) { text in
            words.first { $0.key == text.lowercased().replacing("_", with: "-") }?.value
        }
    }

    /// Items with commas, semicolons or white space between them.
    package func items(_ field: SettingsField) -> [String] {
        let text = (text(field) ?? "").replacing(/\s*=\s*/, with: "=")
        return text.split { ",;".contains($0) || $0.isWhitespace }.map(String.init)
    }

    package func toggle(_ field: SettingsField) -> Bool {
        value(field, "true or false") { text in
            let words: [String] = ["true", "1", "yes", "on", "false", "0", "no", "off"]
            return words.firstIndex(of: text.lowercased()).map { $0 < 4 }
        }
    }

    package func list(_ field: SettingsField, _ expected: String, _ isLegal: (String) -> Bool)
        -> [String]?
    {
        let items = items(field).map { $0.lowercased() }
        return optional(field, "a list of \(expected)") { _ in
            items.allSatisfy(isLegal) ? items : nil
        }
        .flatMap { $0.isEmpty ? nil : $0 }
    }

    package func milliseconds(_ field: SettingsField, _ range: ClosedRange<Int>) -> UInt64 {
        UInt64(
            bounded(
                field, range, "a time such as 500ms or 5s, in milliseconds",
                SettingsText.milliseconds))
    }

    package func bytes(_ field: SettingsField, _ range: ClosedRange<Int>) -> Int {
        bounded(field, range, "a size such as 64MiB, in bytes") {
            SettingsText.size(field == .snapshotRate ? $0.replacing("/s", with: "") : $0)
        }
    }

    package func number(_ field: SettingsField, _ range: ClosedRange<Int>) -> Int {
        bounded(field, range, "a number", SettingsText.whole)
    }

    private func bounded(
        _ field: SettingsField, _ range: ClosedRange<Int>, _ what: String, _ parse: (String) -> Int?
    ) -> Int {
        let most = range.upperBound < 1 << 40 ? " to \(range.upperBound)" : ""
        return value(field, "\(what) from \(range.lowerBound)\(most)") { text in
            parse(text).flatMap { range.contains($0) ? $0 : nil }
        }
    }
}

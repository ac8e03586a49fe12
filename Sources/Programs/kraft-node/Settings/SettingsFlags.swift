import ArgumentParser
import KraftSettings

/// The settings on the command line: one option for each `SettingsField`.
///
/// ArgumentParser finds a type's options by reflection, and fills them by decoding. This type
/// answers both from `SettingsField`, so a setting needs no property here.
struct SettingsFlags: ParsableArguments, CustomReflectable {
    let layer: SettingsLayer

    init() { layer = SettingsLayer(flags: []) }

    init(from decoder: any Decoder) throws {
        let values = try decoder.container(keyedBy: SettingsField.self)
        func text(of field: SettingsField) throws -> String? {
            guard field.declaration.kind == .toggle else {
                return try values.decode(Option<String?>.self, forKey: field).wrappedValue
            }
            return try values.decode(Flag<Bool>.self, forKey: field).wrappedValue ? "true" : nil
        }
        layer = SettingsLayer(flags: try SettingsField.allCases.map { ($0, try text(of: $0)) })
    }

    var customMirror: Mirror {
        let options: [Mirror.Child] = SettingsField.allCases.map { field in
            let name: NameSpecification = .customLong(field.rawValue)
            let option: Any =
                field.declaration.kind == .toggle
                ? Flag<Bool>(wrappedValue: false, name: name, help: field.help)
                : Option<String?>(name: name, help: field.help)
            return (label: field.rawValue, value: option)
        }
        return Mirror(self, children: options)
    }
}

extension SettingsField {
    var help: ArgumentHelp {
        ArgumentHelp(declaration.meaning + (declaration.standard.map { " (default: \($0))" } ?? ""))
    }
}

import KraftTestKit

/// Two versions of a `ValueMachine`, drawn from a seed.
struct ValueProgram {
    enum Coding { case codable, handWritten, byte, array, object, objectInStruct }

    enum Edit {
        case unchanged
        case reordered, optionalField, defaultField, nestedDefaultField, nextVersion
        case conversion, removedField
        /// A mistaken conversion, which can't read negative numbers.
        case partialConversion
    }

    let storage: Coding
    let hasHashOrder: Bool
    /// Whether both versions write negative numbers, and can't decode them.
    let isStrict: Bool
    let edit: Edit
    let mistake: ValueWrite.Mistake?

    init(_ random: inout SeededRandom) {
        storage =
            random.chance(550)
            ? .codable
            : random.chance(450)
                ? .handWritten : random.pick(.byte, .array, .object, .objectInStruct)
        let hasFields = storage == .codable || storage == .handWritten
        hasHashOrder = hasFields && random.chance(400)
        isStrict = hasFields && random.chance(150)
        if !hasFields || isStrict || random.chance(300) {
            edit = .unchanged
        } else if storage == .handWritten {
            edit = random.pick(.nextVersion, .nextVersion, .conversion)
        } else {
            edit = random.pick(
                .reordered, .optionalField, .defaultField, .nestedDefaultField, .conversion,
                .removedField, .partialConversion)
        }
        let isMistaken = !isStrict && edit != .partialConversion && random.chance(450)
        mistake = isMistaken ? random.pick(ValueWrite.Mistake.allCases) : nil
    }

    var isMistaken: Bool { mistake != nil || edit == .partialConversion }
    var changesInPlace: Bool { storage == .object || storage == .objectInStruct }
    /// Whether Kraft can tell that other bytes mean another value.
    var hasStableBytes: Bool { storage != .handWritten && !hasHashOrder && edit == .unchanged }

    var summary: String {
        "\(storage)\(hasHashOrder ? " in hash order" : "")\(isStrict ? ", strict" : ""), \(edit)"
            + (mistake.map { ", \($0)" } ?? "")
    }

    /// The type of record in a process that has these labels.
    func record<Tags: Labels>(isEdited: Bool, _: Tags.Type) -> any DrawnRecord.Type {
        func version<First: DrawnRecord>(of _: First.Type) -> any DrawnRecord.Type {
            switch isEdited ? edit : .unchanged {
            case .unchanged: isStrict ? Drawn.Strict<First>.self : First.self
            case .reordered: Drawn.Reordered<Tags>.self
            case .optionalField: Drawn.WithOptional<Tags>.self
            case .defaultField: Drawn.WithDefault<Tags>.self
            case .nestedDefaultField: Drawn.Plain<Tags, Bool>.self
            case .nextVersion: Drawn.HandWritten<Tags, Bool>.self
            case .conversion: Drawn.Converted<First>.self
            case .removedField: Drawn.WithoutNote<Tags>.self
            case .partialConversion: Drawn.Converted<Drawn.Strict<First>>.self
            }
        }
        return switch storage {
        case .codable: version(of: Drawn.Plain<Tags, Never>.self)
        case .handWritten: version(of: Drawn.HandWritten<Tags, Never>.self)
        case .byte: UInt8.self
        case .array: Drawn.Guests.self
        case .object: Drawn.Object.self
        case .objectInStruct: Drawn.ObjectHolder.self
        }
    }
}

import KraftBodies

/// One flat JSON object on a line. Its values are strings, integers, true, false or null.
///
/// Each line of a history file is one such object. `KeyValueHistory+JSON.swift` defines the fields.
struct JSONLine: Equatable {
    enum Value: Equatable {
        case string(String)
        case unsigned(UInt64)
        case negative(Int64)
        case bool(Bool)
        case null
    }

    struct Malformed: Error, Equatable {
        var message: String
    }

    /// In the order of the line.
    private(set) var members: [(name: String, value: Value)] = []

    init() {}

    static func == (left: JSONLine, right: JSONLine) -> Bool {
        left.members.elementsEqual(right.members) { $0 == $1 }
    }

    subscript(name: String) -> Value? { members.first { $0.name == name }?.value }

    mutating func add(_ name: String, _ value: Value) { members.append((name, value)) }
    mutating func add(_ name: String, _ text: String) { add(name, .string(text)) }
    mutating func add(_ name: String, _ number: UInt64) { add(name, .unsigned(number)) }

    mutating func add(_ name: String, _ number: Int64) {
        add(name, number < 0 ? .negative(number) : .unsigned(UInt64(number)))
    }

    // MARK: Writing

    var text: String {
        var text = "{"
        for (index, member) in members.enumerated() {
            if index > 0 { text += "," }
            JSONLine.quote(member.name, into: &text)
            text += ":"
            switch member.value {
            case .string(let string): JSONLine.quote(string, into: &text)
            case .unsigned(let number): text += "\(number)"
            case .negative(let number): text += "\(number)"
            case .bool(let bool): text += bool ? "true" : "false"
            case .null: text += "null"
            }
        }
        return text + "}"
    }

    private static func quote(_ string: String, into text: inout String) {
        text += "\""
        for scalar in string.unicodeScalars {
            switch scalar {
            case "\"": text += "\\\""
            case "\\": text += "\\\\"
            case "\n": text += "\\n"
            case _ where scalar.value < 0x20 || scalar.value == 0x7F:
                text += "\\u00" + Hexadecimal.encode([UInt8(scalar.value)])
            default: text.unicodeScalars.append(scalar)
            }
        }
        text += "\""
    }

    // MARK: Reading

    /// - `bytes`: one object, with nothing but white space around it.
    init(parsing bytes: some Collection<UInt8>) throws(Malformed) {
        let document: JSON
        do {
            document = try JSON(parsing: Array(bytes))
        } catch {
            // Drop the parser's prefixes: the caller adds the true line number.
            let reason: String = error.message.replacing("body: ", with: "")
            throw Malformed(message: reason.replacing("line 1, ", with: ""))
        }
        guard case .object(let fields) = document else {
            throw Malformed(message: "expected an object")
        }
        for field in fields {
            switch field.value {
            case .string(let text): add(field.name, text)
            case .integer(let number): add(field.name, number)
            case .unsigned(let number): add(field.name, number)
            case .bool(let flag): add(field.name, .bool(flag))
            case .null: add(field.name, .null)
            default:
                throw Malformed(
                    message:
                        "\(field.name): expected a string, a 64-bit integer, true, false or null")
            }
        }
    }
}

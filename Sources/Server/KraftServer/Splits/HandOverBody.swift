import Foundation
import KraftMultiRaft

/// The body of a merge: `{"with": name}`, the group whose keys are taken over.
struct MergeBody: Equatable {
    var other: GroupName

    init(_ body: [UInt8]) throws(HTTPFault) {
        other = try JSONInput.object(body, known: ["with"]).group("with")
    }
}

/// The body of a move: `{"start": key, "end": key, "to": name}`. Without `start` or `end`, or if they are
/// empty, the group's first or last key.
struct MoveBody: Equatable {
    var start: KeyBytes?
    var end: KeyBytes?
    var receiver: GroupName

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(body, known: ["start", "end", "to"])
        receiver = try fields.group("to")
        start = try fields.key("start")
        end = try fields.key("end")
    }
}

/// What the directory's leader orders for a plan: `{"to": name, "borders": [text]}`. The group gives the
/// other one what it owns of the part with these borders (`KeyPart.borders`), which are in base64.
struct GiveBody: Equatable {
    var receiver: GroupName
    /// Nil for all keys.
    var borders: [[UInt8]]?

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(body, known: ["to", "borders"])
        receiver = try fields.group("to")
        guard let input = fields["borders"], input != .null else { return }
        guard case .array(let texts) = input else { throw .badRequest("borders: must be a list") }
        var borders: [[UInt8]] = []
        for text in texts {
            guard case .string(let text) = text, let border = Data(base64Encoded: text) else {
                throw .badRequest("borders: must be base64")
            }
            borders.append(Array(border))
        }
        self.borders = borders
    }

    /// - `part`: nil for all keys.
    static func json(_ part: KeyPart?, to receiver: GroupName) -> JSON {
        let borders = part?.borders.map { JSON.string(Data($0).base64EncodedString()) }
        return ["to": .string(receiver.string), "borders": borders.map { .array($0) } ?? .null]
    }
}

extension [String: JSONInput] {
    fileprivate func group(_ field: String) throws(HTTPFault) -> GroupName {
        guard case .string(let text)? = self[field], let name = GroupName(text) else {
            throw .badRequest(
                "\(field): must be a group's name, which is 1 to 128 of A-Z a-z 0-9 . _ : - and "
                    + "neither . nor ..")
        }
        return name
    }

    fileprivate func key(_ field: String) throws(HTTPFault) -> KeyBytes? {
        guard let input = self[field], input != .null, input != .string("") else { return nil }
        guard case .string(let text) = input, let key = KeyBytes(text) else {
            throw .badRequest(
                "\(field): must be a key of 1 to \(KeyBytes.sizeLimitBytes) bytes")
        }
        return key
    }
}

import Foundation
import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// The body of `POST /v1/txn`: conditions and writes, each on one key.
struct TransactionBody {
    private(set) var transaction = Transaction()

    init(_ body: [UInt8], _ parameters: QueryParameters) throws(HTTPFault) {
        var isBase64 = false
        switch parameters["encoding"] {
        case nil, "text": break
        case "base64": isBase64 = true
        default: throw .badRequest("encoding: must be text or base64")
        }
        try TransactionBody.checkLength(of: body)
        let fields = try JSONInput.object(body, known: ["conditions", "writes"])
        for (place, item) in try TransactionBody.list(fields, "conditions").enumerated() {
            let name = "conditions[\(place)]"
            let condition = try item.object(name, known: ["key", "version"])
            guard let number = condition["version"]?.integer, let version = UInt64(exactly: number)
            else { throw .badRequest("\(name).version: must be a whole number from 0 on") }
            transaction.require(
                try TransactionBody.key(condition, name, isBase64), version: LogIndex(version))
        }
        for (place, item) in try TransactionBody.list(fields, "writes").enumerated() {
            transaction.add(try TransactionBody.command(item, "writes[\(place)]", isBase64))
        }
        guard !transaction.isEmpty else { throw .badRequest("writes: nothing to do") }
    }

    /// Values in JSON need far more memory and time than their bytes. So they are counted before they are
    /// read, at least roughly.
    private static func checkLength(of body: [UInt8]) throws(HTTPFault) {
        var (count, isText, isEscaped) = (0, false, false)
        for byte in body {
            if isEscaped {
                isEscaped = false
                continue
            }
            switch byte {
            // The decoder would also accept UTF-16, where this search would be wrong.
            case 0: throw JSONInput.notUTF8
            case UInt8(ascii: "\\"): isEscaped = isText
            case UInt8(ascii: "\""): isText.toggle()
            case UInt8(ascii: ","), UInt8(ascii: "{"), UInt8(ascii: "["): if !isText { count += 1 }
            default: break
            }
        }
        // A part has about four.
        guard count <= 16 * Transaction.partLimit else {
            throw .tooLarge("a transaction has at most \(Transaction.partLimit) parts")
        }
    }

    private static func list(
        _ fields: [String: JSONInput], _ name: String
    ) throws(HTTPFault) -> [JSONInput] {
        switch fields[name] {
        case nil, .null: return []
        case .array(let items): return items
        default: throw .badRequest("\(name): must be a list")
        }
    }

    private static func command(
        _ item: JSONInput, _ name: String, _ isBase64: Bool
    ) throws(HTTPFault) -> KeyValueStore.Command {
        let kinds = try item.object(name, known: ["put", "delete", "increment"])
        guard kinds.count == 1, let (kind, input) = kinds.first else {
            throw .badRequest("\(name): must be one of put, delete and increment")
        }
        let name = "\(name).\(kind)"
        switch kind {
        case "put":
            let fields = try input.object(name, known: ["key", "value"])
            let value = try bytes(fields["value"], "\(name).value", isBase64)
            return .put(try key(fields, name, isBase64), value: value)
        case "delete":
            return .delete(try key(try input.object(name, known: ["key"]), name, isBase64))
        default:
            let fields = try input.object(name, known: ["key", "by"])
            guard let by = (fields["by"] ?? .number(1)).integer else {
                throw .badRequest("\(name).by: must be a signed 64-bit whole number")
            }
            return .increment(try key(fields, name, isBase64), by: by)
        }
    }

    private static func key(
        _ fields: [String: JSONInput], _ name: String, _ isBase64: Bool
    ) throws(HTTPFault) -> KeyValueStore.Key {
        let bytes = try bytes(fields["key"], "\(name).key", isBase64)
        guard let key = KeyValueStore.Key(bytes) else {
            throw .badRequest("\(name).key: must be 1 to \(KeyValueStore.keySizeLimitBytes) bytes")
        }
        return key
    }

    private static func bytes(
        _ input: JSONInput?, _ name: String, _ isBase64: Bool
    ) throws(HTTPFault) -> [UInt8] {
        guard case .string(let text)? = input else { throw .badRequest("\(name): must be a text") }
        guard isBase64 else { return Array(text.utf8) }
        guard let data = Data(base64Encoded: text) else {
            throw .badRequest("\(name): must be base64, as encoding=base64 says")
        }
        return Array(data)
    }

    // MARK: Answers

    /// - `id`: names the transaction in the answer.
    func answer(_ outcome: Transaction.Outcome, id: UInt64) throws(HTTPFault) -> HTTPAnswer {
        switch outcome {
        case .committed:
            let digits = String(id, radix: 16)
            let text = String(repeating: "0", count: 16 - digits.count) + digits
            return .json(["txn": .string(text), "committed": true])
        case .refused(.condition(let place, let actual)):
            var fault = HTTPFault(
                .conflict,
                actual == .zero
                    ? "conditions[\(place)]: the key has no value"
                    : "conditions[\(place)]: the key's version is \(actual)")
            fault.version = actual
            throw fault
        case .refused(.step(let place, let reply)):
            if case .conflict(let conflict)? = KeyValueStore.Reply(bytes: reply) {
                throw HTTPFault(
                    .conflict, "writes[\(place)]: \(KeyRequest.words(for: conflict))")
            }
            throw .tooLarge(
                "writes[\(place)]: the value would be over "
                    + "\(KeyValueStore.valueSizeLimitBytes) bytes")
        case .failed(let error):
            var fault = HTTPFault(error) { _ in nil }
            // Failed conditions and writes are refusals, not errors.
            if error.code == .conflict {
                fault.reason = error == TransactionCoordinator.spent ? .locked : .divided
            }
            throw fault
        }
    }
}

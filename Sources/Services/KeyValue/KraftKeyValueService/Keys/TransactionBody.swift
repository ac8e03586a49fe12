import Foundation
import KraftBodies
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
        func bytes(_ text: String, _ name: @autoclosure () -> String) throws(HTTPFault) -> [UInt8] {
            guard isBase64 else { return Array(text.utf8) }
            guard let data = Data(base64Encoded: text) else {
                throw .badRequest("\(name()): must be base64, as encoding=base64 says")
            }
            return Array(data)
        }
        func key(_ text: String, _ name: @autoclosure () -> String) throws(HTTPFault)
            -> KeyValueStore.Key
        {
            guard let key = KeyValueStore.Key(try bytes(text, "\(name()).key")) else {
                throw .badRequest(
                    "\(name()).key: must be 1 to \(KeyValueStore.keySizeLimitBytes) bytes")
            }
            return key
        }
        let request = try TransactionRequest(body)
        for (place, condition) in (request.conditions ?? []).enumerated() {
            transaction.require(
                try key(condition.key, "conditions[\(place)]"), version: LogIndex(condition.version)
            )
        }
        for (place, write) in (request.writes ?? []).enumerated() {
            switch (write.put, write.delete, write.increment) {
            case (let put?, nil, nil):
                let value = try bytes(put.value, "writes[\(place)].put.value")
                transaction.add(.put(try key(put.key, "writes[\(place)].put"), value: value))
            case (nil, let delete?, nil):
                transaction.add(.delete(try key(delete.key, "writes[\(place)].delete")))
            case (nil, nil, let increment?):
                transaction.add(
                    .increment(
                        try key(increment.key, "writes[\(place)].increment"), by: increment.by))
            default: throw .badRequest("writes[\(place)]: must be one of put, delete and increment")
            }
        }
        guard !transaction.isEmpty else { throw .badRequest("writes: nothing to do") }
    }

    // MARK: Answers

    /// - `id`: names the transaction in the answer.
    func answer(_ outcome: Transaction.Outcome, id: UInt64) throws(HTTPFault) -> HTTPAnswer {
        switch outcome {
        case .committed:
            let digits = String(id, radix: 16)
            let text = String(repeating: "0", count: 16 - digits.count) + digits
            return .body(TransactionInfo(txn: text))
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

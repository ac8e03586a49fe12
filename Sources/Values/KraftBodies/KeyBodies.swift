import KraftBase

// The JSON bodies of the key-value store's HTTP routes, shared by the server and `KeyValueClient`.
// `JSONBody` says how properties become fields.

/// The answer to a write of one key. Each kind of write sets only some of the fields.
package struct WriteInfo: JSONBody {
    package var group: String?
    package var index: UInt64?
    package var version: UInt64?
    package var existed: Bool?
    package var length: UInt64?
    package var value: Int64?
    package var set: Bool?
    package init() {}
}

/// `GET /v1/kv`.
package struct ScanInfo: JSONBody {
    package struct Item: JSONBody {
        package var key = ""
        package var value = ""
        package var version: UInt64 = 0
        /// `base64` if the key, or for `encoding` the value, is in base64 although text was asked
        /// for.
        package var keyEncoding: String?
        package var encoding: String?
        package init() {}
    }

    package var items: [Item]
    @OrNull package var next: String?
    package init(items: [Item], next: String?) { (self.items, self.next) = (items, next) }
}

/// `POST /v1/sessions`.
package struct SessionRequest: JSONBody {
    package static var mayBeMissing: Bool { true }

    package var ttlMs: UInt64?
}

/// The answer to `POST /v1/sessions`. A brief session is one that needed no log entry to open.
package struct SessionInfo: JSONBody {
    package var session = ""
    package var ttlMs: UInt64?
    package var brief: Bool?
    package init() {}
}

/// `POST /v1/txn`.
package struct TransactionRequest: JSONBody {
    /// A condition or write has about four JSON values.
    package static var valueLimit: Int { 16 * Transaction.partLimit }

    package struct Condition: JSONBody {
        package var key: String
        package var version: UInt64
        /// Whether the request has `lock` and `token` instead. Only `init(reading:)` sets this.
        package var isLock: Bool = false
        package init(key: String, version: UInt64) { (self.key, self.version) = (key, version) }

        private enum CodingKeys: CodingKey { case key, version }
    }

    package struct Put: JSONBody {
        package var key: String
        package var value: String
    }

    package struct Delete: JSONBody { package var key: String }

    package struct Increment: JSONBody {
        package var key: String
        package var by: Int64
    }

    /// Exactly one of the three fields must be set.
    package struct Write: JSONBody {
        package var put: Put?
        package var delete: Delete?
        package var increment: Increment?
        package init(put key: String, _ value: String) { put = Put(key: key, value: value) }
        package init(delete key: String) { delete = Delete(key: key) }
        package init(increment key: String, by: Int64) { increment = Increment(key: key, by: by) }
    }

    package var conditions: [Condition]?
    package var writes: [Write]?
    package init(conditions: [Condition], writes: [Write]) {
        (self.conditions, self.writes) = (conditions, writes)
    }
}

extension TransactionRequest {
    /// Decodes the request field by field, because `Decodable` would take longer than the
    /// transaction itself. Throws `badRequest` with the name of the field that is wrong.
    package init(reading json: JSON) throws(KraftError) {
        let body = try JSONFields(json, known: ["conditions", "writes"])
        var (conditions, writes): ([Condition], [Write]) = ([], [])
        for (index, item) in (try body.list("conditions") ?? []).enumerated() {
            let isLock: Bool = item["lock"] != nil
            let names: [String] = isLock ? ["lock", "token"] : ["key", "version"]
            let object = try JSONFields(item, known: names, at: "conditions[\(index)].")
            conditions.append(
                Condition(key: try object.required(names[0]), version: try object.exactly(names[1]))
            )
            conditions[index].isLock = isLock
        }
        for (index, item) in (try body.list("writes") ?? []).enumerated() {
            let known = ["put", "delete", "increment"]
            writes.append(try Write(JSONFields(item, known: known, at: "writes[\(index)].")))
        }
        self.init(conditions: conditions, writes: writes)
    }
}

extension TransactionRequest.Write {
    fileprivate init(_ fields: JSONFields) throws(KraftError) {
        if let object = try fields.object("put", known: ["key", "value"]) {
            put = .init(key: try object.required("key"), value: try object.required("value"))
        }
        if let object = try fields.object("delete", known: ["key"]) {
            delete = .init(key: try object.required("key"))
        }
        if let object = try fields.object("increment", known: ["key", "by"]) {
            increment = .init(key: try object.required("key"), by: try object.exactly("by", or: 1))
        }
    }
}

/// The answer to `POST /v1/txn`.
package struct TransactionInfo: JSONBody {
    package var txn: String?
    package var committed = true
    package init(txn: String) { self.txn = txn }
}

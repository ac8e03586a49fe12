import Foundation
import KraftBodies
import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft
import KraftServer

/// A range scan, `GET /v1/kv`. It returns one page of keys from all groups, in byte order.
struct ScanRequest: Equatable {
    static let parameters = ["start", "end", "prefix", "limit", "encoding"]
    static let limitDefault = 1_000
    static let limitRange: ClosedRange<UInt64> = 1...10_000

    var start: [UInt8] = []
    /// The exclusive end of the range. Nil if the range has no upper bound.
    var end: [UInt8]?
    var limit = ScanRequest.limitDefault
    /// Whether all keys and values are base64, in the parameters and in the response.
    var isBase64 = false

    init(_ parameters: QueryParameters) throws(HTTPFault) {
        isBase64 = try parameters.isBase64()
        if let limit = try parameters.unsigned("limit") {
            let range = ScanRequest.limitRange
            guard range.contains(limit) else {
                throw .badRequest("limit: must be from \(range.lowerBound) to \(range.upperBound)")
            }
            self.limit = Int(limit)
        }
        start = try key("start", parameters) ?? []
        end = try key("end", parameters)
        guard let prefix = try key("prefix", parameters) else { return }
        if start.lexicographicallyPrecedes(prefix) { start = prefix }
        guard let last = KeyScan.end(ofPrefix: prefix) else { return }
        if end.map({ last.lexicographicallyPrecedes($0) }) ?? true { end = last }
    }

    /// Nil if the parameter is missing or empty.
    private func key(
        _ name: String, _ parameters: QueryParameters
    ) throws(HTTPFault) -> [UInt8]? {
        guard let text = parameters[name], !text.isEmpty else { return nil }
        guard isBase64 else { return Array(text.utf8) }
        // Some clients don't percent-encode a plus sign, which then arrives as a space.
        guard let data = Data(base64Encoded: text.replacingOccurrences(of: " ", with: "+")) else {
            throw .badRequest("\(name): must be base64, as encoding=base64 says")
        }
        return Array(data)
    }

    // MARK: Answering

    /// The most memory that building the answer takes. The data exists as pages, as items, and
    /// twice as text.
    var memoryBytes: Int {
        6 * min(KeyScan.sizeLimitBytes, limit * KeyValueStore.valueSizeLimitBytes)
    }

    func perform(
        in keyspace: LoopKeyspace, until deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let found: KeyScan
        do throws(KraftError) {
            found = try await keyspace.scan(range, .lease, until: deadline)
        } catch {
            throw HTTPFault(.unavailable, error.message)
        }
        return try answer(found.items, next: found.next)
    }

    var range: ScanRange { ScanRange(start: start, end: end, limit: limit) }

    func answer(_ items: [KeyScan.Item], next: [UInt8]?) throws(HTTPFault) -> HTTPAnswer {
        let count: Int = countThatFits(items)
        let next: [UInt8]? = count < items.count ? items[count].key : next
        var items = items[..<count]
        var rest: String?
        if let next { rest = try continuation(at: next, after: &items) }
        let found = items.map { item in
            // Encode each key and value on its own, so that only the binary ones become base64.
            var info = ScanInfo.Item()
            (info.key, info.keyEncoding) = ScanRequest.text(item.key, isBase64: isBase64)
            (info.value, info.encoding) = ScanRequest.text(item.value, isBase64: isBase64)
            info.version = item.version.rawValue
            return info
        }
        return .body(ScanInfo(items: found, next: rest))
    }

    /// How many items fit into one answer. JSON escapes a control character with up to six bytes,
    /// so values full of control characters could otherwise exceed `memoryBytes`.
    private func countThatFits(_ items: [KeyScan.Item]) -> Int {
        guard !isBase64 else { return items.count }
        var sizeBytes: Int = 0
        let excess: Int? = items.firstIndex { item in
            sizeBytes += item.value.count + 5 * item.value.count { $0 < 0x20 }
            return sizeBytes > KeyScan.sizeLimitBytes * 3 / 2
        }
        return excess.map { max(1, $0) } ?? items.count
    }

    /// Encodes a key or value. `encoding` is "base64" if the client asked for text but the bytes
    /// aren't UTF-8.
    static func text(_ bytes: [UInt8], isBase64: Bool) -> (String, encoding: String?) {
        if !isBase64, let text = String(validating: bytes, as: UTF8.self) { return (text, nil) }
        return (Data(bytes).base64EncodedString(), isBase64 ? nil : "base64")
    }

    /// The `start` parameter with which the client continues the scan at `key`. If no UTF-8 text
    /// can express that position, this moves items from the end of this page to the next page until
    /// one can.
    private func continuation(
        at key: [UInt8], after items: inout ArraySlice<KeyScan.Item>
    ) throws(HTTPFault) -> String {
        if isBase64 { return Data(key).base64EncodedString() }
        var key = key
        while let last = items.last {
            if let text = String(validating: key, as: UTF8.self) { return text }
            // No key lies between `last.key` and `key`, so any text in that gap will do.
            if let text = String(firstAfter: last.key), !key.lexicographicallyPrecedes(text.utf8) {
                return text
            }
            key = last.key
            items.removeLast()
        }
        throw .badRequest(
            "encoding: too many keys in a row aren't UTF-8 text; use encoding=base64")
    }
}

extension QueryParameters {
    /// Whether `encoding` asks for keys and values in base64.
    func isBase64() throws(HTTPFault) -> Bool {
        guard [nil, "text", "base64"].contains(self["encoding"]) else {
            throw .badRequest("encoding: must be text or base64")
        }
        return self["encoding"] == "base64"
    }
}

extension String {
    /// The smallest text whose UTF-8 sorts after `bytes`. Nil if there is none.
    init?(firstAfter bytes: [UInt8]) {
        var scalars: [Unicode.Scalar] = []
        var rest = bytes[...]
        for scalar in String(decoding: bytes, as: UTF8.self).unicodeScalars {
            // Stop at the first invalid byte, which decoding has replaced.
            guard rest.starts(with: scalar.utf8) else { break }
            scalars.append(scalar)
            rest = rest.dropFirst(scalar.utf8.count)
        }
        var next: Unicode.Scalar? = rest.isEmpty ? "\0" : Unicode.Scalar(firstAfter: rest)
        while next == nil {
            guard let last = scalars.popLast() else { return nil }
            next = Unicode.Scalar(firstAfter: Array(last.utf8)[...])
        }
        if let next { scalars.append(next) }
        self.init(String.UnicodeScalarView(scalars))
    }
}

extension Unicode.Scalar {
    /// The smallest scalar whose UTF-8 sorts after `bytes`. Nil if there is none.
    fileprivate init?(firstAfter bytes: ArraySlice<UInt8>) {
        /// Numbers the scalars without gaps, by skipping the surrogates.
        func scalar(_ number: UInt32) -> Unicode.Scalar? {
            Unicode.Scalar(number < 0xD800 ? number : number + 0x800)
        }
        let before: Int = countOfLeading(0x11_0000 - 0x800) { number in
            scalar(UInt32(number)).map { !bytes.lexicographicallyPrecedes($0.utf8) } ?? false
        }
        guard let found = scalar(UInt32(before)) else { return nil }
        self = found
    }
}

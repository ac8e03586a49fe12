/// The query parameters of a request. Unknown names, repeated names and broken escapes are errors:
/// ignoring a misspelt condition would make a write unconditional.
public struct QueryParameters: Sendable, Equatable {
    private var values: [Parameter] = []

    private struct Parameter: Sendable, Equatable {
        var name: String
        var value: String
    }

    /// No parameters.
    public init() {}

    /// How long a request without `timeout_ms` may take.
    public static let timeoutDefaultMilliseconds = 5_000
    static let timeoutLimitMilliseconds = 600_000

    /// Parses a query.
    ///
    /// - `query`: the part after the `?`, still encoded.
    /// - `known`: the names that the endpoint accepts, besides `timeout_ms`.
    init(_ query: Substring, known: [String]) throws(HTTPFault) {
        for part in query.split(separator: "&") {
            let pieces = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = QueryParameters.decode(pieces[0]),
                let value = pieces.count == 1 ? "" : QueryParameters.decode(pieces[1])
            else { throw .badRequest("query: '\(part.excerpt(40))' isn't percent-encoded UTF-8") }
            guard name == "timeout_ms" || known.contains(name) else {
                throw .badRequest("\(name.excerpt(40)): no such parameter here")
            }
            guard self[name] == nil else { throw .badRequest("\(name): given twice") }
            values.append(Parameter(name: name, value: value))
        }
    }

    /// The decoded value of a parameter; nil if the request doesn't have it.
    public subscript(name: String) -> String? { values.first { $0.name == name }?.value }

    public mutating func set(_ name: String, to value: String) {
        values.removeAll { $0.name == name }
        values.append(Parameter(name: name, value: value))
    }

    /// Browsers and many libraries write spaces as `+`, as forms do.
    private static func decode(_ text: Substring) -> String? {
        let parts = text.split(separator: "+", omittingEmptySubsequences: false)
        return PercentCoding.decode(parts.joined(separator: "%20"))
            .flatMap { String(validating: $0, as: UTF8.self) }
    }

    /// A `+` before a number is its sign, not a space.
    private func number(_ name: String) -> String? {
        self[name].map { $0.hasPrefix(" ") ? "+" + $0.dropFirst() : $0 }
    }

    /// How long the request may take.
    func timeout() throws(HTTPFault) -> Duration {
        let limit = QueryParameters.timeoutLimitMilliseconds
        guard let text = number("timeout_ms") else {
            return .milliseconds(QueryParameters.timeoutDefaultMilliseconds)
        }
        guard let milliseconds = Int(text), (1...limit).contains(milliseconds) else {
            throw .badRequest("timeout_ms: must be a whole number from 1 to \(limit)")
        }
        return .milliseconds(milliseconds)
    }

    /// The encoded query, with another timeout.
    func text(timeout: Duration) -> String {
        let limit = QueryParameters.timeoutLimitMilliseconds
        let milliseconds = min(limit, max(1, Int(timeout / .milliseconds(1))))
        let others = values.filter { $0.name != "timeout_ms" }
        return (others + [Parameter(name: "timeout_ms", value: "\(milliseconds)")])
            .map { "\(PercentCoding.encode($0.name.utf8))=\(PercentCoding.encode($0.value.utf8))" }
            .joined(separator: "&")
    }

    /// A parameter as a number from 0 on; nil if it is missing.
    ///
    /// - Throws: `bad_request` if the value is no such number.
    public func unsigned(_ name: String) throws(HTTPFault) -> UInt64? {
        guard let text = number(name) else { return nil }
        guard let value = UInt64(text) else {
            throw .badRequest("\(name): must be a whole number from 0 on")
        }
        return value
    }

    /// A parameter as a signed number; nil if it is missing.
    ///
    /// - Throws: `bad_request` if the value is no such number.
    public func signed(_ name: String) throws(HTTPFault) -> Int64? {
        guard let text = number(name) else { return nil }
        guard let value = Int64(text) else {
            throw .badRequest("\(name): must be a signed 64-bit decimal number")
        }
        return value
    }
}

package enum HTTPMethod: String, Sendable {
    case get = "GET"
    case put = "PUT"
    case post = "POST"
    case delete = "DELETE"
    case patch = "PATCH"
}

package struct HTTPClientRequest: Sendable {
    package enum Body: Sendable {
        case none
        case bytes([UInt8])
        /// `next` returns the part at an offset. It is called in a task, and may block for a short
        /// time.
        case parts(byteCount: Int, next: @Sendable (_ offset: Int) throws -> [UInt8])
    }

    package var method: HTTPMethod
    /// `http://host:port/path?query`, encoded.
    package var url: String
    package var fields: [(name: String, value: String)]
    package var body: Body

    package init(
        _ method: HTTPMethod = .get, _ url: String, fields: [(name: String, value: String)] = [],
        body: Body = .none
    ) {
        (self.method, self.url, self.fields, self.body) = (method, url, fields, body)
    }
}

/// The header fields of a response.
package struct HTTPFields: Sendable {
    package private(set) var all: [(name: String, value: String)] = []

    package init(_ all: [(name: String, value: String)] = []) { self.all = all }

    /// The value of a field. Ignores the case of its name.
    package func first(name: String) -> String? {
        let lower = name.lowercased()
        return all.first { $0.name.lowercased() == lower }?.value
    }
}

package struct HTTPClientAnswer: Sendable {
    package var status: Int
    package var headers: HTTPFields
    package var body: [UInt8] = []
}

package struct HTTPClientError: Error, CustomStringConvertible {
    package var description: String
    /// Whether the server has certainly not seen the request.
    package var isNeverSent: Bool

    init(_ description: String, isNeverSent: Bool = false) {
        (self.description, self.isNeverSent) = (description, isNeverSent)
    }
}

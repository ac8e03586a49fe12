/// A limit on the items of certain lists of a document, counted together. The parser stops at the
/// first item beyond it, so a refusal costs no more than a document that is accepted.
package struct JSONItemLimit: Sendable {
    let count: Int
    private let fields: [String]
    private let exceptions: [String]

    /// - Parameter count: The most items.
    /// - Parameter fields: The names of the lists. The error calls the items by the first name.
    /// - Parameter exceptions: Lists anywhere inside fields of these names don't count.
    package init(_ count: Int, in fields: [String], except exceptions: [String]) {
        self.count = count
        self.fields = fields
        self.exceptions = exceptions
    }

    var message: String { "body: has over \(count) \(fields[0]); send them in several requests" }

    func covers(_ path: [(name: String?, index: Int)]) -> Bool {
        guard let name = path.last?.name, fields.contains(name) else { return false }
        return !path.contains { $0.name.map(exceptions.contains) == true }
    }
}

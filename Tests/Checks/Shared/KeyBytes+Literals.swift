import KraftBase

extension KeyBytes: ExpressibleByStringLiteral {
    public init(stringLiteral value: String) { self.init(value)! }
}

import KraftCalls

/// Finds the mistakes of a `RecordStateMachine` that its digest doesn't show.
extension RecordStateMachine {
    /// Names a property beside `records` that commands have changed.
    ///
    /// - Parameter make: Makes an empty machine. It is called twice, to leave out the constants that
    ///   differ from one machine to the next.
    func changedProperty(comparedTo make: () -> Any) -> String? {
        let (own, empty, other) = (outlines(of: self), outlines(of: make()), outlines(of: make()))
        return own.indices.first { own[$0] != empty[$0] && empty[$0] == other[$0] }.map {
            own[$0].name
        }
    }

    private func outlines(of machine: Any) -> [(name: String, outline: String)] {
        var machine: Self = machine as? Self ?? self
        machine.records = Records()
        return Mirror(reflecting: machine).children.map { ($0.label ?? "", outline(of: $0.value)) }
    }

    /// A text that is equal for equal values. It leaves out objects, such as loggers and counters.
    private func outline(of value: Any) -> String {
        let mirror = Mirror(reflecting: value)
        guard !(type(of: value) is AnyObject.Type) else { return "" }
        guard !mirror.children.isEmpty else { return "\(value)" }
        let parts: [String] = mirror.children.map { "\($0.label ?? ""): \(outline(of: $0.value))" }
        let isUnordered: Bool = mirror.displayStyle == .dictionary || mirror.displayStyle == .set
        return "(\((isUnordered ? parts.sorted() : parts).joined(separator: ", ")))"
    }
}

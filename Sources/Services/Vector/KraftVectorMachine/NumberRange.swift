import KraftBase
import KraftBodies

/// The numbers that a filter's `range` matches.
///
/// A bound that is written as an integer is compared exactly. A bound that is written as a float may be
/// an integer that the client has rounded, as Qdrant's Python client does. As in Qdrant, a value is then
/// rounded too, so that it still equals its own bound, unless its field has an integer index.
package struct NumberRange: Sendable {
    private struct Bound {
        let number: ExactNumber
        let isUpper: Bool
        let isInclusive: Bool
        var roundsValues: Bool

        /// The inclusive bound that matches the same exact values.
        var edge: ExactNumber {
            let steps: Int16 = roundsValues ? 1_025 : isInclusive ? 0 : 1
            return number.shifted(by: isUpper == isInclusive ? steps : -steps)
        }
    }

    private let bounds: [Bound]
    /// Both are inclusive. `least` is above `most` if the bounds contradict each other.
    let least: ExactNumber
    let most: ExactNumber

    private init(bounds: [Bound]) {
        self.bounds = bounds
        least = bounds.filter { !$0.isUpper }.map(\.edge).max() ?? ExactNumber(-Double.infinity)
        most = bounds.filter(\.isUpper).map(\.edge).min() ?? ExactNumber(Double.infinity)
    }

    init(_ fields: JSONFields, hasDates: Bool = false) throws(KraftError) {
        let kind: RangeKind = hasDates ? .datetime : .float
        var bounds: [Bound] = []
        for name in ["gt", "gte", "lt", "lte"] {
            guard let json = fields[name] else { continue }
            guard let number = kind.number(of: json) else {
                throw fields.refusal(
                    name,
                    hasDates
                        ? "must be a date such as 2024-02-29T10:00:00Z, or all bounds numbers"
                        : "must be a number")
            }
            let isFloat: Bool = if case .number = json { true } else { false }
            bounds.append(
                Bound(
                    number: number, isUpper: name.hasPrefix("l"), isInclusive: name.hasSuffix("e"),
                    roundsValues: isFloat))
        }
        self.init(bounds: bounds)
    }

    /// The range for a field with an integer or datetime index, where no value is rounded.
    var exact: NumberRange {
        var bounds: [Bound] = bounds
        for index in bounds.indices { bounds[index].roundsValues = false }
        return NumberRange(bounds: bounds)
    }

    func contains(_ number: ExactNumber) -> Bool { least <= number && number <= most }
}

import Foundation
import Testing

/// How far the searches go. The environment variable `KRAFT_SEARCHES` chooses it.
enum SearchSize: String {
    /// The default, which suits a build without optimization.
    case short
    /// For `make test-all`.
    case usual
    /// For the release's checks and `make soak`.
    case full

    static let current: SearchSize = {
        let name = ProcessInfo.processInfo.environment["KRAFT_SEARCHES"] ?? "short"
        guard let size = SearchSize(rawValue: name) else {
            fatalError("KRAFT_SEARCHES is short, usual or full, not '\(name)'")
        }
        return size
    }()

    static func choose<Value>(short: Value, usual: Value, full: Value) -> Value {
        switch current {
        case .short: short
        case .usual: usual
        case .full: full
        }
    }

    /// All of `count` seeds or rounds in a full search, and otherwise half of them.
    static func halved<Number: BinaryInteger>(_ count: Number) -> Number {
        current == .full ? count : count / 2
    }

    /// All of a test's numbered cases, or every seventh in a short search.
    static func sample<Number: BinaryInteger>(_ cases: some Sequence<Number>) -> [Number] {
        cases.enumerated().filter { current != .short || $0.offset % 7 == 0 }.map(\.element)
    }
}

extension Trait where Self == ConditionTrait {
    /// For a test of a first-tier target that is too slow without optimization. It runs in longer
    /// searches, and whenever tests are chosen by name.
    static var secondTier: Self {
        let isChosen = ProcessInfo.processInfo.environment["KRAFT_TESTS"] != nil
        return .enabled(if: isChosen || SearchSize.current != .short, "in the second tier")
    }
}

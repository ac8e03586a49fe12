import Foundation

/// How far the searches go. The environment variable `KRAFT_SEARCHES` chooses it.
enum SearchSize: String {
    /// The default, which suits a build without optimization.
    case short
    /// For `make test-all`.
    case usual
    /// For `make test-release` and `make soak`.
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
}

@available(*, deprecated, renamed: "QueueSummary")
public typealias QueueGlance = QueueSummary

extension QueueShard {
    @available(*, deprecated, renamed: "longPollTimeout(for:)")
    public func patience(for query: QueueQuery) -> Duration? { longPollTimeout(for: query) }
}

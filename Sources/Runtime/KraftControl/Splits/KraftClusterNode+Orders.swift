import KraftDirectory

/// Executes the directory's orders on this node's replicas.
///
/// The directory is the Raft group that places replicas, like PD in TiKV. An order is one
/// instruction from its leader, such as a split or a leadership transfer; repeating an order does
/// no harm. `OrderRun` picks the next step from the groups' status, and this extension executes
/// that step.
extension KraftClusterNode {
    /// Executes an order of the directory's leader. A move of keys continues after this call has
    /// returned. Throws `notFound` unless this node has all of the order's groups.
    ///
    /// `firstPart` returns the original keys of a group whose log doesn't record its keys yet.
    package func perform(
        _ order: Action.Order, firstPart: (GroupName) -> KeyPart?, timeout: Duration
    ) async throws(KraftError) {
        let (name, deadline) = (order.group, Environment.now + timeout)
        var run: OrderRun = OrderRun(order)
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            var groups: [GroupStatus] = []
            for group in order.groups { groups.append(try await status(of: group.string)) }
            let left = deadline.timeLeft
            switch try run.next(groups, firstPart: firstPart) {
            case .track(let group, let part, let epoch):
                try await own(part, by: group.string, at: epoch, timeout: left)
                guard try await status(of: group.string).owned == nil else { return .proceed }
                let lag = KraftError(.unavailable, "this node lags behind", group: group)
                return .retry(after: lag)
            case .findMiddle(let part):
                try run.take(middle: try await middle(of: part, in: name.string))
                return .proceed
            case .change(let change):
                _ = try await beginChange(
                    of: name.string, add: change.add, remove: change.remove, timeout: left)
            case .transfer(let heir):
                try await transferLeadership(of: name.string, to: heir, timeout: left)
            case .own(let part, let epoch, let least):
                try await adapter(of: name).own(
                    part, by: name, at: epoch, atLeast: least, timeout: left)
            case .split(let part, let child, let epoch):
                try await split(
                    name.string, off: part, into: child.string, at: epoch, timeout: left)
            case .move(let part, let receiver):
                _ = try await move(
                    part, from: name, to: receiver,
                    bytesPerSecond: SlicedMove.orderedBytesPerSecond,
                    until: agent.now + OrderRun.moveTime)
            }
            return .done(())
        }
    }
}

import KraftDirectory
import KraftRouting
import Logging
import Synchronization

/// A move of keys from one group to another: a split, a merge, or some keys.
///
/// Keys that go to a group that exists already go slice by slice. Only the slice on its way can't be used. The
/// groups finish each slice by themselves, whatever happens to this node. But only this object orders
/// the next ones: if its node restarts, order the move again.
public final class KeyMove: Sendable {
    public enum State: Sendable {
        /// - `waitsFor`: nil while the move goes on.
        case running(percent: Int, waitsFor: String?)
        case done
        /// What has moved so far stays where it is.
        case failed(KraftError)
    }

    private let now = Mutex(State.running(percent: 0, waitsFor: nil))
    private let task = Mutex<Task<Void, Never>?>(nil)

    public var state: State { now.withLock { $0 } }

    func set(_ state: State) { now.withLock { $0 = state } }

    func run(_ body: @escaping @Sendable (KeyMove) async -> State) {
        let running = Task { set(await body(self)) }
        task.withLock { $0 = running }
    }

    /// Orders no more slices. The one under way ends by itself, and so does a split.
    public func cancel() { task.withLock { $0 }?.cancel() }

    /// Waits until all keys have moved. Throws if the move has failed.
    public func finished() async throws(KraftError) {
        await task.withLock { $0 }?.value
        if case .failed(let error) = state { throw error }
    }

    /// Each change of the state, up to the last.
    public var progress: AsyncStream<State> {
        AsyncStream { continuation in
            let watching = Task {
                var last = ""
                await Backoff(every: .milliseconds(20)).poll {
                    let state = self.state
                    if "\(state)" != last { continuation.yield(state) }
                    last = "\(state)"
                    guard case .running = state else { return true }
                    return false
                }
                continuation.finish()
            }
            continuation.onTermination = { _ in watching.cancel() }
        }
    }
}

extension KraftMultiRaft {
    /// Moves keys from one group to another, with what the sessions have done. Returns when the move has
    /// begun. Both groups must be on this node, and in a keyspace or keep track of their keys (`own`).
    ///
    /// - `bytesPerSecond`: about how fast; nil for as fast as possible.
    ///
    /// Throws `badRequest` for a move to the same group or without any speed; `conflict` if the groups are in different
    /// keyspaces or their state machines can't be divided, if `giver` doesn't own all of these keys, or
    /// while it is being split or gives others away. Then nothing has changed.
    public func move(
        _ part: KeyPart, from giver: String, to receiver: String, bytesPerSecond: Int? = nil
    ) async throws(KraftError) -> KeyMove {
        try await move(
            part, from: try GroupName(checking: giver), to: try GroupName(checking: receiver),
            bytesPerSecond: bytesPerSecond, until: .never)
    }

    /// - `end`: no slice begins after it.
    func move(
        _ part: KeyPart, from: GroupName, to: GroupName, bytesPerSecond: Int?, until end: Instant
    ) async throws(KraftError) -> KeyMove {
        let metadata: Logger.Metadata = [
            "group": "\(from)", "to": "\(to)", "keys": "\(part)",
        ]
        let logger = configuration.logger
        let slices: SlicedMove
        do throws(KraftError) {
            guard from != to else {
                throw KraftError(.badRequest, "a group can't take its own keys over", group: from)
            }
            let deadline = ContinuousClock.now + configuration.requestTimeout
            let giver = try await trackedStatus(of: from, deadline: deadline)
            let receiver = try await trackedStatus(of: to, deadline: deadline)
            // State machines may only be asked about their own keys.
            try SlicedMove.check(part, from: giver, to: receiver)
            let borders = try await runtime(of: from).onDriver(from) { driver throws(KraftError) in
                try driver.borders(in: part, from)
            }.value()
            slices = try SlicedMove(
                part, from: giver, to: receiver, borders: borders, bytesPerSecond: bytesPerSecond,
                until: end)
        } catch {
            logger.info("keys don't move", metadata: metadata.merging(error))
            throw error
        }
        logger.info("keys begin to move", metadata: metadata)
        let move = KeyMove()
        move.run { move in
            let end = await self.move(slices, from, to, move)
            if case .failed(let error) = end {
                logger.info(
                    "keys have stopped moving; what has moved stays moved",
                    metadata: metadata.merging(error))
            } else {
                logger.info("the keys have moved", metadata: metadata)
            }
            return end
        }
        return move
    }

    /// Moves slices one after the other. Returns the final state.
    private func move(
        _ slices: SlicedMove, _ giver: GroupName, _ receiver: GroupName, _ move: KeyMove
    ) async -> KeyMove.State {
        var slices = slices
        while !Task.isCancelled {
            var (pause, reason) = (SlicedMove.pollTime, String?.none)
            do throws(KraftError) {
                let from = try await status(of: giver.string)
                let to = try await status(of: receiver.string)
                switch try slices.next(from, to, at: .after(.zero)) {
                case .done: return .done
                case .wait(let time, let obstacle): (pause, reason) = (time, obstacle)
                case .give(let part):
                    reason = try await give(part, of: from, to: to)
                    if reason == nil { slices.gave() }
                }
            } catch { return .failed(error) }
            move.set(.running(percent: slices.percent, waitsFor: reason))
            try? await Task.sleep(for: .nanoseconds(pause.rawValue))
        }
        return .failed(SlicedMove.cancelled(giver))
    }

    /// Returns why the keys can't be cut off now, if so. Throws if a group isn't here.
    private func give(
        _ part: KeyPart, of giver: GroupStatus, to receiver: GroupStatus
    ) async throws(KraftError) -> String? {
        let (name, deadline) = (giver.name, Instant.after(configuration.requestTimeout))
        do throws(KraftError) {
            try await runtime(of: name).result(of: SplitCall(group: name)) { driver, call in
                driver.give(
                    part, of: name, at: giver.epoch, to: receiver, deadline: deadline, call: call)
            }
            return nil
        } catch {
            guard error.code != .notFound else { throw error }
            return error.message
        }
    }

    /// Merges a group into another one, which gets all its keys. The first group stays, without keys, until
    /// it is removed.
    ///
    /// Throws the same errors as `move`.
    public func merge(
        _ giver: String, into receiver: String, bytesPerSecond: Int? = nil
    ) async throws(KraftError) -> KeyMove {
        let name = try GroupName(checking: giver)
        let deadline = ContinuousClock.now + configuration.requestTimeout
        guard let owned = try await trackedStatus(of: name, deadline: deadline).owned else {
            throw SlicedMove.isUnaccounted(name)
        }
        return try await move(owned, from: giver, to: receiver, bytesPerSecond: bytesPerSecond)
    }
}

extension KeyMove {
    /// How far a split is, by what one node says about both groups.
    ///
    /// - `before`: the status of the old group before the split.
    static func stateOfSplit(
        _ before: GroupStatus, _ old: GroupStatus?, into child: GroupName, _ new: GroupStatus?
    ) -> State {
        guard let new, !new.leader.isNone else {
            return .running(percent: 50, waitsFor: "\(child) to have a leader")
        }
        // A node that lags behind may hear of the new group before it splits its own replica.
        let isSplitHere = old?.id != before.id || old?.epoch != before.epoch
        guard isSplitHere, old?.splitOff != new.id else {
            return .running(percent: 75, waitsFor: "a majority to have \(child)")
        }
        return .done
    }
}

extension Logger.Metadata {
    /// With the reason why something wasn't done.
    func merging(_ error: KraftError) -> Logger.Metadata {
        merging(["reason": "\(error.message)"]) { _, new in new }
    }
}

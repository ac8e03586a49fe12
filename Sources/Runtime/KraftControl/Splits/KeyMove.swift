import KraftDirectory
import KraftRouting
import Logging
import Synchronization

/// A handle for following or cancelling a split, a merge, or a move of some keys from one group to
/// another.
///
/// Keys move to an existing group slice by slice. Only the slice in transit is unavailable. The two
/// groups finish each slice by themselves, whatever happens to this node. But only this object
/// starts the next slice: if its node restarts, request the move again.
public final class KeyMove: Sendable {
    /// How far a move or split has got, or how it has ended.
    public enum State: Sendable {
        /// `waitsFor` says what holds the move up; it is nil while the move makes progress.
        case running(percent: Int, waitsFor: String?)
        /// The keys have arrived at their new group.
        case done
        /// What has moved so far stays where it is.
        case failed(KraftError)
    }

    private let current = Mutex(State.running(percent: 0, waitsFor: nil))
    private let task = Mutex<Task<Void, Never>?>(nil)

    /// The move's current state.
    public var state: State { current.withLock { $0 } }

    func set(_ state: State) { current.withLock { $0 = state } }

    func run(_ body: @escaping @Sendable (KeyMove) async -> State) {
        let running = Environment.spawn { [self] in set(await body(self)) }
        task.withLock { $0 = running }
    }

    /// Starts no more slices. The slice in transit finishes by itself, and so does a split.
    public func cancel() { task.withLock { $0 }?.cancel() }

    /// Waits until all keys have moved.
    ///
    /// - Throws: The error with which the move has failed.
    public func finished() async throws(KraftError) {
        await task.withLock { $0 }?.value
        if case .failed(let error) = state { throw error }
    }

    /// A stream of the move's states, which ends with `done` or `failed`.
    public var progress: AsyncStream<State> {
        AsyncStream { continuation in
            let watching = Environment.spawn {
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

extension KraftClusterNode {
    /// Moves keys from one group to another, together with the sessions' record of applied
    /// commands. Returns when the move has begun. Both groups must be on this node. They must
    /// belong to a keyspace, or track their keys (see `own`).
    ///
    /// - Parameter part: The keys to move.
    /// - Parameter giver: The group that owns the keys.
    /// - Parameter receiver: The group that gets the keys.
    /// - Parameter bytesPerSecond: The approximate rate; nil for as fast as possible.
    /// - Returns: A handle with which to follow or cancel the move.
    ///
    /// - Throws: `badRequest` for a move to the same group, or a rate that isn't positive.
    ///   `conflict` if the groups are in different keyspaces, if their state machines differ or can't be
    ///   divided, if `giver` doesn't own all of these keys, if they divide a partition, or while `giver` is being split or
    ///   gives other keys away. After these errors nothing has changed.
    public func move(
        _ part: KeyPart, from giver: String, to receiver: String, bytesPerSecond: Int? = nil
    ) async throws(KraftError) -> KeyMove {
        try await move(
            part, from: try GroupName(checking: giver), to: try GroupName(checking: receiver),
            bytesPerSecond: bytesPerSecond, until: .never)
    }

    /// Like the public `move`, but starts no slice after `end`.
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
            let deadline = Environment.now + configuration.requestTimeout
            let giver = try await trackedStatus(of: from, deadline: deadline)
            let receiver = try await trackedStatus(of: to, deadline: deadline)
            // State machines may only be asked about their own keys.
            try SlicedMove.check(part, from: giver, to: receiver)
            try await checkReceiver(to, ofKeysFrom: from)
            try await checkBorders(of: part, in: from)
            if part != giver.owned {
                try await checkLinks(of: from, timeout: deadline.timeLeft)
            }
            let borders = try await adapter(of: from).withMachine(of: from) {
                [sizeBytes = configuration.sliceSizeBytes] in $0.borders(in: part, every: sizeBytes)
            }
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

    private func checkReceiver(_ receiver: GroupName, ofKeysFrom giver: GroupName)
        async throws(KraftError)
    {
        try await adapter(of: giver).change { engine, now throws(KraftError) in
            guard let reason = engine.lastingRefusal(ofKeysFrom: giver, by: receiver, now: now)
            else { return }
            throw KraftError(
                .conflict, "\(receiver) can't take these keys: \(reason)", group: giver)
        }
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
                switch try slices.next(from, to, at: agent.now) {
                case .done: return .done
                case .wait(let time, let blockingReason): (pause, reason) = (time, blockingReason)
                case .give(let part):
                    reason = try await give(part, of: from, to: to)
                    guard reason == nil else { break }
                    slices.gave()
                    host.note(.gaveSlice(percent: slices.percent))
                }
            } catch { return .failed(error) }
            move.set(.running(percent: slices.percent, waitsFor: reason))
            try? await Environment.sleep(for: .nanoseconds(pause.rawValue))
        }
        return .failed(SlicedMove.cancelled(giver))
    }

    /// Starts the transfer of one slice. Returns nil if the transfer has started, or else the
    /// reason why it can't start now. Throws if either group isn't on this node.
    private func give(
        _ part: KeyPart, of giver: GroupStatus, to receiver: GroupStatus
    ) async throws(KraftError) -> String? {
        do throws(KraftError) {
            try await adapter(of: giver.name).give(
                part, of: giver, to: receiver, timeout: configuration.requestTimeout)
            return nil
        } catch {
            guard error.code != .notFound else { throw error }
            return error.message
        }
    }

    /// Moves all keys of `giver` to `receiver`. The emptied group stays until it is removed.
    ///
    /// - Returns: A handle with which to follow or cancel the merge.
    /// - Throws: The same errors as `move`.
    public func merge(
        _ giver: String, into receiver: String, bytesPerSecond: Int? = nil
    ) async throws(KraftError) -> KeyMove {
        let name = try GroupName(checking: giver)
        let deadline = Environment.now + configuration.requestTimeout
        guard let owned = try await trackedStatus(of: name, deadline: deadline).owned else {
            throw SlicedMove.isUnaccounted(name)
        }
        return try await move(owned, from: giver, to: receiver, bytesPerSecond: bytesPerSecond)
    }
}

extension KeyMove {
    /// The progress of a split, judged by one node's status of both groups.
    ///
    /// `before` and `old` are the parent's status before the split and now. `new` is the child's.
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
    /// This metadata, with the error's message added as `reason`.
    package func merging(_ error: KraftError) -> Logger.Metadata {
        merging(["reason": "\(error.message)"]) { _, new in new }
    }
}

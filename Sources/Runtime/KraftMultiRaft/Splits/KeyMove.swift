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

    /// How much data a slice has.
    static let sliceSizeBytes = 4 << 20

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
                while !Task.isCancelled {
                    let state = state
                    if "\(state)" != last { continuation.yield(state) }
                    last = "\(state)"
                    guard case .running = state else { break }
                    try? await Task.sleep(for: .milliseconds(20))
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
        let (from, to) = (try GroupName(checking: giver), try GroupName(checking: receiver))
        let metadata: Logger.Metadata = [
            "group": "\(from)", "to": "\(to)", "keys": "\(part)",
        ]
        let logger = configuration.logger
        let slices: [KeyPart]
        let pause: Duration?
        do throws(KraftError) {
            guard from != to else {
                throw KraftError(.badRequest, "a group can't take its own keys over", group: from)
            }
            let deadline = ContinuousClock.now + configuration.requestTimeout
            try KeyMove.check(
                part, from: try await trackedStatus(of: from, deadline: deadline),
                to: try await trackedStatus(of: to, deadline: deadline))
            pause = try KeyMove.pause(bytesPerSecond)
            slices = try await self.slices(of: part, in: from)
        } catch {
            logger.info("keys don't move", metadata: metadata.merging(error))
            throw error
        }
        logger.info("keys begin to move", metadata: metadata)
        let move = KeyMove()
        move.run { move in
            let end = await self.move(slices, from, to, pause: pause, move)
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
        _ slices: [KeyPart], _ from: GroupName, _ to: GroupName, pause: Duration?, _ move: KeyMove
    ) async -> KeyMove.State {
        for (place, slice) in slices.enumerated() {
            let percent = place * 100 / slices.count
            do throws(KraftError) {
                try await self.move(slice, from, to) {
                    move.set(.running(percent: percent, waitsFor: $0))
                }
            } catch { return .failed(error) }
            guard let pause, place + 1 < slices.count else { continue }
            do { try await Task.sleep(for: pause) } catch {
                return .failed(KeyMove.cancelled(from))
            }
        }
        return .done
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
            throw KeyMove.isUnaccounted(name)
        }
        return try await move(owned, from: giver, to: receiver, bytesPerSecond: bytesPerSecond)
    }

    /// Divides a part into slices small enough to be unavailable for a moment.
    private func slices(of part: KeyPart, in name: GroupName) async throws(KraftError) -> [KeyPart]
    {
        let runtime = try await runtime(of: name)
        let borders = try await runtime.onDriver(name) { driver throws(KraftError) in
            try driver.borders(in: part, name)
        }
        var (slices, rest) = ([KeyPart](), part)
        for border in borders {
            guard let behind = KeyPart(part.placement, from: border) else { continue }
            slices.append(rest.subtracting(behind))
            rest = rest.intersection(behind)
        }
        return (slices + [rest]).filter { !$0.isEmpty }
    }

    /// Moves a slice. If the receiver couldn't take it, tries again.
    private func move(
        _ slice: KeyPart, _ giver: GroupName, _ receiver: GroupName, wait: (String?) -> Void
    ) async throws(KraftError) {
        var giftCount = 0
        while true {
            let (from, to) = (
                try await status(of: giver.string), try await status(of: receiver.string)
            )
            let rest = from.owned?.intersection(slice) ?? slice
            if let handsOver = from.handsOver {
                wait(KeyMove.obstacle(to: handsOver.to, from, to))
            } else if rest.isEmpty {
                return wait(nil)
            } else {
                guard giftCount < KeyMove.triesPerSlice else {
                    throw KraftError(
                        .conflict, "\(receiver) has refused these keys again and again",
                        group: giver)
                }
                do throws(KraftError) {
                    let deadline = Instant.after(configuration.requestTimeout)
                    try await runtime(of: giver).result(of: SplitCall(group: giver)) {
                        driver, call in
                        driver.give(
                            rest, of: giver, at: from.epoch, to: to, deadline: deadline, call: call)
                    }
                    giftCount += 1
                    wait(nil)
                } catch {
                    guard error.code != .notFound else { throw error }
                    wait(error.message)
                }
            }
            do { try await Task.sleep(for: .milliseconds(5)) } catch {
                throw KeyMove.cancelled(giver)
            }
        }
    }
}

extension KeyMove {
    /// How often a slice may be cut off and taken back before the move fails. Each time, nobody serves it
    /// for a while.
    fileprivate static let triesPerSlice = 8

    static func isUnaccounted(_ group: GroupName) -> KraftError {
        KraftError(.conflict, "the group doesn't track its keys yet", group: group)
    }

    fileprivate static func cancelled(_ group: GroupName) -> KraftError {
        KraftError(.unavailable, "the move was cancelled", group: group)
    }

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

    /// What keeps a part from getting to another group; nil if nothing does.
    fileprivate static func obstacle(
        to group: GroupID, _ giver: GroupStatus, _ receiver: GroupStatus
    ) -> String? {
        // It may be gone for good, for instance because it was removed on other nodes.
        if group != receiver.id { return "keys of \(giver.name) on their way to group \(group)" }
        return receiver.leader.isNone ? "\(receiver.name) to have a leader" : nil
    }

    /// How long to wait between two slices to move about this much data per second.
    fileprivate static func pause(_ bytesPerSecond: Int?) throws(KraftError) -> Duration? {
        guard let bytesPerSecond else { return nil }
        guard bytesPerSecond > 0 else {
            throw KraftError(.badRequest, "bytesPerSecond: must be at least 1")
        }
        return .seconds(Double(sliceSizeBytes) / Double(bytesPerSecond))
    }

    /// Throws if the groups can't move this part.
    fileprivate static func check(
        _ part: KeyPart, from giver: GroupStatus, to receiver: GroupStatus
    ) throws(KraftError) {
        guard let owned = giver.owned else { throw isUnaccounted(giver.name) }
        guard let others = receiver.owned else { throw isUnaccounted(receiver.name) }
        guard others.placement == owned.placement, others.isDisjoint(with: owned) else {
            throw KraftError(
                .conflict, "\(receiver.name) is in another keyspace", group: giver.name)
        }
        guard !part.isEmpty else {
            throw KraftError(
                .conflict, "the group owns none of these keys: they may have moved already",
                group: giver.name)
        }
        guard part.placement == owned.placement, part.isSubset(of: owned) else {
            throw KraftError(
                .conflict, "the group doesn't own all of these keys", group: giver.name)
        }
        for group in [giver, receiver] where group.handsOver != nil || group.splitOff != nil {
            throw KraftError(
                .conflict, "another change of the group's keys is under way", group: group.name)
        }
    }
}

extension Logger.Metadata {
    /// With the reason why something wasn't done.
    func merging(_ error: KraftError) -> Logger.Metadata {
        merging(["reason": "\(error.message)"]) { _, new in new }
    }
}

import KraftKeyValue
import KraftLoop
import KraftMultiRaft
import KraftRedis
import KraftServer

/// Carries out calls of the Redis port and of scans on whichever node has the group. Other nodes
/// are asked over the connection between the peers, and every node serves such calls.
/// Loop-confined.
///
/// If a transaction has locked a key, the call waits until the lock is gone.
///
/// A call consists of the byte 2, its number (8 bytes), its timeout in milliseconds (4), its `Kind`
/// (1), the route's epoch (8), the group's name (a blob) and its payload. A reply consists of the
/// byte 3, the number, the outcome (1), and the replies or an error. Numbers are little-endian.
final class GroupCalls: LoopServer, @unchecked Sendable {
    enum Outcome {
        case done(UnsafeRawBufferPointer)
        /// The text begins with an error code in capitals.
        case failed(String)
    }

    enum Kind: UInt8 {
        /// The payload is that of a `RedisRun.Call`.
        case reads, writes
        /// The same, for reads whose replies are only useful if the same replica gives all of them.
        case leaderReads
        /// The payload is a `KeyPageRequest`.
        case page
        /// A transaction's command, after a session and the transaction's number in it (8 bytes each).
        case sessionWrites

        var isWrite: Bool { self == .writes || self == .sessionWrites }
    }

    struct Call {
        var group: GroupName
        var epoch: Epoch
        var kind: Kind
        var payload: [UInt8]
        /// Otherwise the reply may be `KeyValueStore.lockedReply`. Then nothing was done, and the caller may
        /// ask for less at once. A read that concerns only one key waits all the same.
        var waitsForLocks = true
    }

    /// The error of a call that has waited for locks until its deadline.
    static let lockedForTooLong = "ERR unavailable a transaction has locked the key for too long"

    private enum Mark: UInt8 {
        case call = 2
        case reply
    }
    private enum End: UInt8 {
        case done, failed
        /// Nothing was done, because the node doesn't have the group, or doesn't lead it.
        case elsewhere
        /// Nothing was done, because the group was split. What the groups there say about their keys
        /// follows.
        case moved
        /// Nothing was done, because a transaction has locked a key.
        case locked
    }

    /// A call of this node.
    private struct Asked {
        var call: Call
        var deadline: UInt64
        /// The node that handles the call now, if any.
        var node = NodeID.none
        /// The nodes to ask if that one can't serve it either. Nil until they are needed.
        var others: ArraySlice<NodeID>?
        /// No node could serve it. It will be retried soon.
        var isWaiting = false
        var lockPauses = LockPauses()
        var then: (Outcome) -> Void
    }

    /// A call that is carried out here.
    private struct Served {
        /// This node, or the one that sent the call.
        var node: NodeID
        var number: UInt64
        var kind: Kind
        /// Only set for reads.
        var payload: [UInt8]
        var epoch: Epoch
        var deadline: Instant
        /// A read waits only for locks up to this one. That is the first lock that it has met: if it also waited for
        /// newer ones, a read of many keys might never end. A read of several keys at one moment is answered
        /// with `locked`, whatever the lock. Otherwise it could miss a transaction, and see a write that was made
        /// after it.
        var lastLock = LogIndex(.max)
    }

    private static let tickMilliseconds: UInt64 = 50
    /// How long after the other node's deadline its reply may still arrive.
    private static let patienceNanoseconds: UInt64 = 200_000_000
    /// Before a read that has met a lock is repeated.
    private static let lockPauseMilliseconds: UInt64 = 4

    private let driver: NodeDriver
    private let manager: KraftMultiRaft
    private let directory: RoutingDirectory
    private var tokenStart: RequestToken = 0
    private var asked: [UInt64: Asked] = [:]
    private var served: [UInt64: Served] = [:]
    /// The node that last answered for each group.
    private var holders: [GroupName: NodeID] = [:]
    /// The nodes that have answered a call on their current connection. Others may still be starting, and
    /// then a call gets no answer.
    private var answering: Set<NodeID> = []
    /// Starts at a random number, so that late replies to an earlier process match nothing here.
    private var nextNumber = UInt64.random(in: 0...UInt64.max >> 1)
    private var nextToken: UInt64 = 0
    private var timer: LoopTimer?
    private let delays: Delays

    init(_ driver: NodeDriver, _ manager: KraftMultiRaft, _ directory: RoutingDirectory) {
        (self.driver, self.manager, self.directory) = (driver, manager, directory)
        delays = Delays(driver.loop)
        tokenStart = driver.add(self)
    }

    // MARK: Asking

    /// `then` is called once, on the loop, and never before this call returns. The node must be
    /// accepting requests.
    func carryOut(_ call: Call, timeout: Nanoseconds, then: @escaping (Outcome) -> Void) {
        let number = nextNumber
        nextNumber += 1
        // Bounded by the number of connections times the number of groups.
        asked[number] = Asked(
            call: call, deadline: driver.loop.now + timeout.rawValue, then: then)
        startTimer()
        begin(number)
    }

    private func begin(_ number: UInt64) {
        guard let call = asked[number]?.call, let deadline = asked[number]?.deadline else { return }
        asked[number]?.isWaiting = false
        let slot = driver.slot(of: call.group, holding: KeyValueStore.self)
        if let slot, canServe(call.kind, slot) {
            asked[number]?.node = manager.node
            let served = Served(
                node: manager.node, number: number, kind: call.kind, payload: call.payload,
                epoch: call.epoch, deadline: Instant(nanoseconds: deadline))
            return call.payload.withUnsafeBytes { serve(served, $0, slot) }
        }
        var hint = holders[call.group] ?? directory.leader(of: call.group)
        if let slot, call.kind == .leaderReads { hint = driver.leader(of: slot) }
        asked[number]?.others = nil
        // Nearly always, the hint is right.
        if let hint, answering.contains(hint), driver.isAlive(hint), send(number, to: hint) {
            return
        }
        findOthers(number, hint: hint)
    }

    /// Finds the nodes that may be able to serve a call, and asks the first of them. `then` must not be
    /// called before `carryOut` returns, so this happens in another turn.
    private func findOthers(_ number: UInt64, hint: NodeID?, except refusing: NodeID = .none) {
        Task { [self, manager] in
            let nodes = PassingOn.candidates(await manager.peers(), hint: hint)
            driver.loop.execute { [self] in
                asked[number]?.others = nodes.filter { $0 != refusing }[...]
                send(number)
            }
        }
    }

    /// Sends a call to the next node that may be able to serve it.
    private func send(_ number: UInt64) {
        guard let call = asked[number] else { return }
        guard call.others != nil else {
            asked[number]?.node = .none
            let hint = directory.leader(of: call.call.group)
            return findOthers(number, hint: hint, except: call.node)
        }
        while let next = asked[number]?.others?.popFirst() {
            if send(number, to: next) { return }
        }
        let kind = call.call.kind
        if kind == .leaderReads || kind == .page {
            // The group will soon have a leader again, and a scan of many groups shouldn't fail
            // because of that.
            asked[number]?.node = .none
            asked[number]?.isWaiting = true
        } else {
            end(number, .failed("ERR unavailable no reachable node has the key's group"))
        }
    }

    /// Returns false if the node can't be reached.
    private func send(_ number: UInt64, to node: NodeID) -> Bool {
        guard let (call, deadline) = asked[number].map({ ($0.call, $0.deadline) }) else {
            return false
        }
        let milliseconds = (deadline - min(deadline, driver.loop.now)) / 1_000_000
        var writer = ByteWriter(capacity: 64 + call.payload.count)
        writer.write(Mark.call.rawValue)
        writer.write(number)
        writer.write(UInt32(clamping: milliseconds))
        writer.write(call.kind.rawValue)
        writer.write(call.epoch.rawValue)
        writer.writeString(call.group.string)
        writer.write(raw: call.payload)
        guard driver.sendToServer(of: node, writer.bytes) else { return false }
        asked[number]?.node = node
        return true
    }

    private func end(_ number: UInt64, _ outcome: Outcome) {
        guard let call = asked.removeValue(forKey: number) else { return }
        if asked.isEmpty {
            timer?.stop()
            timer = nil
        }
        call.then(outcome)
    }

    private func startTimer() {
        guard timer == nil else { return }
        timer = LoopTimer(driver.loop, everyMilliseconds: GroupCalls.tickMilliseconds) {
            [unowned self] in
            let limit = driver.loop.now - GroupCalls.patienceNanoseconds
            lose("no answer in time") { $0.deadline < limit }
            for number in asked.filter({ $0.value.isWaiting }).keys { begin(number) }
        }
    }

    /// These calls will get no reply.
    private func lose(_ reason: String, where isLost: (Asked) -> Bool) {
        for (number, call) in asked.filter({ isLost($0.value) }) {
            end(
                number,
                .failed(
                    call.call.kind.isWrite
                        ? "UNKNOWNOUTCOME \(reason)" : "ERR unavailable \(reason)"))
        }
    }

    // MARK: Serving

    /// Whether this node can carry out such a call on a group that it has.
    private func canServe(_ kind: Kind, _ slot: GroupSlot) -> Bool {
        kind != .leaderReads || driver.leader(of: slot) == manager.node
    }

    private func serve(_ reader: inout ByteReader, for node: NodeID) throws(ByteReader.Malformed) {
        let number = try reader.read(UInt64.self)
        let milliseconds = try reader.read(UInt32.self)
        guard let kind = Kind(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        let epoch = Epoch(try reader.read(UInt64.self))
        let name = try reader.readString(limit: 128)
        let payload = try reader.read(count: reader.remaining)
        guard driver.acceptsRequests, let group = GroupName(name),
            let slot = driver.slot(of: group, holding: KeyValueStore.self), canServe(kind, slot)
        else { return reply(to: node, number, .elsewhere, []) }
        serve(
            Served(
                node: node, number: number, kind: kind,
                payload: kind.isWrite ? [] : Array(payload), epoch: epoch,
                deadline: driver.now + Nanoseconds(.milliseconds(Int64(milliseconds)))),
            payload, slot)
    }

    private func serve(
        _ call: Served, _ payload: UnsafeRawBufferPointer, _ slot: GroupSlot
    ) {
        nextToken += 1
        let token = tokenStart | nextToken
        served[nextToken] = call
        switch call.kind {
        case .writes:
            driver.propose(
                slot, payload, route: call.epoch, token: token, deadline: call.deadline)
        case .sessionWrites:
            var reader = ByteReader(payload)
            let session = SessionTag(
                session: SessionID((try? reader.read()) ?? 0),
                sequence: (try? reader.read()) ?? 0)
            let command = UnsafeRawBufferPointer(rebasing: payload.dropFirst(16))
            driver.propose(
                slot, command, session: session, route: call.epoch, token: token,
                deadline: call.deadline)
        case .reads, .leaderReads, .page:
            driver.read(
                slot, .lease, route: call.epoch, token: token, deadline: call.deadline)
        }
    }

    private func reply(to node: NodeID, _ number: UInt64, _ end: End, _ bytes: [UInt8]) {
        if node == manager.node {
            return bytes.withUnsafeBytes { settle(number, end, $0) }
        }
        var writer = ByteWriter(capacity: 16 + bytes.count)
        writer.write(Mark.reply.rawValue)
        writer.write(number)
        writer.write(end.rawValue)
        writer.write(raw: bytes)
        // If this fails, the other node will notice the lost connection or reach its deadline.
        _ = driver.sendToServer(of: node, writer.bytes)
    }

    func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard let call = served.removeValue(forKey: token) else { return }
        if case .done = outcome {
            let isLocked = call.kind == .writes && KeyValueStore.isLocked(reply: reply)
            return self.reply(
                to: call.node, call.number, isLocked ? .locked : .done, Array(reply))
        }
        if case .refused(.staleRoute, _) = outcome {
            return self.reply(to: call.node, call.number, .moved, driver.claims.bytes)
        }
        if case .forgotten = outcome, call.kind == .sessionWrites {
            // Unlike other unknown outcomes, this one stays unknown.
            var writer = ByteWriter()
            TransactionReply.forgotten.encode(into: &writer)
            return self.reply(to: call.node, call.number, .done, writer.bytes)
        }
        let error = RedisPort.text(
            KraftError(outcome, group: nil), isWrite: call.kind.isWrite)
        self.reply(to: call.node, call.number, .failed, Array(error.utf8))
    }

    func readReady(_ token: RequestToken, _ slot: GroupSlot) {
        guard var call = served.removeValue(forKey: token) else { return }
        switch call.payload.withUnsafeBytes({ read($0, call, slot) }) {
        case .replies(let replies): reply(to: call.node, call.number, .done, replies)
        case .unusable: reply(to: call.node, call.number, .elsewhere, [])
        case .locked(let lock):
            let isOfOneMoment =
                call.kind != .page
                && call.payload.withUnsafeBytes { RedisRun.Call.readsOneMoment($0) }
            guard !isOfOneMoment else {
                return reply(to: call.node, call.number, .locked, KeyValueStore.lockedReply)
            }
            call.lastLock = lock
            readAgain(call, slot, driver.name(of: slot))
        }
    }

    private enum Found {
        case replies([UInt8])
        /// A transaction that may be committed already hasn't reached some key yet.
        case locked(LogIndex)
        /// The group's state can't be used now.
        case unusable
    }

    private func read(
        _ payload: UnsafeRawBufferPointer, _ call: Served, _ slot: GroupSlot
    ) -> Found {
        guard call.kind == .page else {
            return driver.withMachine(of: slot, KeyValueStore.self) { store -> Found in
                if let lock = RedisRun.Call.lock(of: payload, in: store, upTo: call.lastLock) {
                    return .locked(lock)
                }
                let replies = RedisRun.Call.replies(
                    to: payload, from: store, at: driver.time(of: slot),
                    limit: RedisRun.passedReplyLimitBytes)
                return .replies(replies.bytes)
            } ?? .unusable
        }
        var reader = ByteReader(payload)
        guard let page = try? KeyPageRequest(from: &reader) else { return .replies([]) }
        return driver.withArrangeableMachine(of: slot, KeyValueStore.self) { store -> Found in
            if let lock = store.lock(from: page.start, before: page.end, upTo: call.lastLock) {
                return .locked(lock)
            }
            return .replies(store.page(page).bytes)
        } ?? .unusable
    }

    private func readAgain(_ call: Served, _ slot: GroupSlot, _ group: GroupName) {
        delays.add(GroupCalls.lockPauseMilliseconds) { [self] in
            guard driver.now < call.deadline else {
                let error = GroupCalls.lockedForTooLong
                return reply(to: call.node, call.number, .failed, Array(error.utf8))
            }
            guard driver.acceptsRequests,
                driver.slot(of: group, holding: KeyValueStore.self) == slot
            else { return reply(to: call.node, call.number, .elsewhere, []) }
            call.payload.withUnsafeBytes { serve(call, $0, slot) }
        }
    }

    // MARK: LoopServer

    func received(_ message: [UInt8], from node: NodeID) {
        guard let mark = message.first.flatMap({ Mark(rawValue: $0) }) else { return }
        message.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[1...]))
            do throws(ByteReader.Malformed) {
                switch mark {
                case .call: try serve(&reader, for: node)
                case .reply: try take(&reader, from: node)
                }
            } catch {
                // The other node gets no reply and gives up at its deadline.
            }
        }
    }

    private func take(_ reader: inout ByteReader, from node: NodeID) throws(ByteReader.Malformed) {
        let number = try reader.read(UInt64.self)
        guard let call = asked[number], call.node == node,
            let ending = End(rawValue: try reader.read())
        else { return }
        answering.insert(node)
        if ending != .elsewhere {
            holders[call.call.group] = node
        } else if holders[call.call.group] == node {
            holders[call.call.group] = nil
        }
        settle(number, ending, try reader.read(count: reader.remaining))
    }

    private func settle(_ number: UInt64, _ ending: End, _ rest: UnsafeRawBufferPointer) {
        switch ending {
        case .elsewhere: send(number)
        case .done: end(number, .done(rest))
        case .failed: end(number, .failed(String(decoding: rest, as: UTF8.self)))
        case .locked where asked[number]?.call.waitsForLocks == false: end(number, .done(rest))
        case .locked:
            asked[number]?.node = .none
            let isWrite = asked[number]?.call.kind.isWrite ?? false
            let pause = isWrite ? asked[number]?.lockPauses.next() : nil
            delays.add(pause ?? GroupCalls.lockPauseMilliseconds) { [self] in
                guard let call = asked[number] else { return }
                if call.deadline > driver.loop.now, driver.acceptsRequests { return begin(number) }
                end(number, .failed(GroupCalls.lockedForTooLong))
            }
        case .moved:
            directory.learn([Claim](bytes: rest))
            end(number, .failed("TRYAGAIN the key's group was split"))
        }
    }

    func disconnected(from node: NodeID) {
        answering.remove(node)
        // Only reads can be repeated.
        for (number, call) in asked where call.node == node && !call.call.kind.isWrite {
            send(number)
        }
        lose("the connection to the group's node was lost") {
            $0.node == node && $0.call.kind.isWrite
        }
    }

    func turnEnds() {}

    func abandoned() { lose("the node is shutting down") { _ in true } }

    func end(then: @escaping () -> Void) {
        abandoned()
        then()
    }
}

extension GroupCalls {
    /// Carries out several calls that change nothing, in parallel, on behalf of a task. Throws if
    /// one of them fails.
    func replies(to calls: [Call], timeout: Duration) async throws(HTTPFault) -> [[UInt8]] {
        let result: Result<[[UInt8]], HTTPFault> = await withCheckedContinuation { continuation in
            let isTaken = driver.loop.execute { [self] in
                guard driver.acceptsRequests else {
                    return continuation.resume(returning: GroupCalls.shutDown)
                }
                let collector = Collector(count: calls.count) { continuation.resume(returning: $0) }
                for (place, call) in calls.enumerated() {
                    carryOut(call, timeout: Nanoseconds(timeout)) { collector.take($0, at: place) }
                }
            }
            if !isTaken { continuation.resume(returning: GroupCalls.shutDown) }
        }
        return try result.get()
    }

    private static let shutDown = Result<[[UInt8]], HTTPFault>.failure(
        HTTPFault(.unavailable, "the node is shutting down"))

    /// Waits for the last of several replies. Loop-confined.
    private final class Collector {
        private var replies: [[UInt8]]
        private var missing: Int
        private var fault: HTTPFault?
        private let then: (Result<[[UInt8]], HTTPFault>) -> Void

        init(count: Int, then: @escaping (Result<[[UInt8]], HTTPFault>) -> Void) {
            precondition(count > 0, "nothing would end this")
            (replies, missing) = (Array(repeating: [], count: count), count)
            self.then = then
        }

        func take(_ outcome: Outcome, at place: Int) {
            switch outcome {
            case .done(let reply): replies[place] = Array(reply)
            case .failed(let text):
                // Reads change nothing, so the code doesn't matter to the client. Return only the
                // text after it.
                let words = text.split(separator: " ", maxSplits: 2).last ?? ""
                fault = HTTPFault(.unavailable, String(words))
            }
            missing -= 1
            if missing == 0 { then(fault.map { .failure($0) } ?? .success(replies)) }
        }
    }
}

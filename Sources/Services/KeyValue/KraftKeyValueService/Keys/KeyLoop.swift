import KraftHTTP
import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// Carries out requests on keys on the node's loop, if their group is here and nothing is in the way.
///
/// `@unchecked Sendable`: loop-confined.
final class KeyLoop: LoopServer, @unchecked Sendable {
    private struct Job {
        var request: LoopRequest
        var group: GroupName
        /// Nil for writes.
        var key: KeyValueStore.Key?
        var preconditions: Preconditions?
    }

    private let driver: NodeDriver
    private let server: KraftServer
    private let directory: RoutingDirectory
    private var tokenStart: RequestToken = 0
    /// By the requests' places. Unchecked: accesses can't overlap, and each request makes several.
    @exclusivity(unchecked) private var jobs: [Job?] = []
    private var command = ByteWriter(capacity: 512)
    /// Holds the body of the answer that is being written.
    @exclusivity(unchecked) private var scratch: [UInt8] = []

    init(_ driver: NodeDriver, _ server: KraftServer, _ directory: RoutingDirectory) {
        (self.driver, self.server, self.directory) = (driver, server, directory)
        tokenStart = driver.add(self)
    }

    /// Returns false if the request needs a task, because its group is elsewhere or can't be used now.
    func take(_ request: LoopRequest, _ action: KeyAction) throws(HTTPFault) -> Bool {
        if let key = request.withPlainPart({ KeyValueStore.Key(copying: $0) }) {
            let work = try KeyRequest(action, key, QueryParameters(), body: request.body)
            return start(work, request, nil)
        }
        let call = try KeyCall(action, request.whole)
        return call.session == nil && start(call.work, request, call.preconditions)
    }

    private func start(
        _ work: KeyRequest, _ request: LoopRequest, _ preconditions: Preconditions?
    ) -> Bool {
        guard driver.acceptsRequests, let route = try? directory.route(work.key.bytes),
            let slot = driver.slot(of: route.group, holding: KeyValueStore.self)
        else { return false }
        var job = Job(request: request, group: route.group, preconditions: preconditions)
        let token = tokenStart | UInt64(request.place)
        let deadline = driver.now + Nanoseconds(request.timeout)
        command.removeAll()
        switch work {
        case .read(let key, .local):
            guard driver.serves(route.epoch, slot) else { return false }
            read(.getPast(key, locksAfter: .zero), slot, job)
            return true
        case .read(let key, let consistency):
            job.key = key
            keep(job)
            driver.read(
                slot, consistency.freshness, route: route.epoch, token: token, deadline: deadline)
            return true
        case .write(let write): write.encode(into: &command)
        case .guardedWrite(let write):
            guard driver.objectionToGuards == nil else { return false }
            write.encode(into: &command)
        }
        keep(job)
        command.bytes.withUnsafeBytes {
            driver.propose(slot, $0, route: route.epoch, token: token, deadline: deadline)
        }
        return true
    }

    private func keep(_ job: consuming Job) {
        let place = job.request.place
        while jobs.count <= place { jobs.append(nil) }
        jobs[place] = job
    }

    // MARK: LoopServer

    func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard let job = jobs[Int(token)].take() else { return }
        switch outcome {
        // Nothing took effect. A task waits until the key is free.
        case .done where KeyValueStore.isLocked(reply: reply): job.request.runTask()
        case .done(let index, _, _):
            var reader = ByteReader(reply)
            guard case .written(let version)? = try? KeyValueStore.Reply(from: &reader) else {
                return answer(job, HTTPAnswer(reply, group: job.group, index: index))
            }
            answerPut(job, index, version)
        // Nothing took effect. A task finds the new route, or a node that has the group.
        case .refused(.staleRoute, _), .refused(.groupNotFound, _): job.request.runTask()
        default:
            if let error = KraftError(outcome, group: job.group) { fail(job, error) }
        }
    }

    func readReady(_ token: RequestToken, _ slot: GroupSlot) {
        guard let job = jobs[Int(token)].take(), let key = job.key else { return }
        read(.get(key), slot, job)
    }

    func received(_ message: [UInt8], from node: NodeID) {}
    func disconnected(from node: NodeID) {}
    func turnEnds() {}
    func end(then: @escaping () -> Void) { then() }

    func abandoned() {
        for place in jobs.indices {
            guard let job = jobs[place].take() else { continue }
            let words = "the node shut down while the request was in progress"
            fail(job, KraftError(.outcomeUnknown, words, group: job.group))
        }
    }

    // MARK: Answers

    private func read(_ query: KeyValueStore.Query, _ slot: GroupSlot, _ job: Job) {
        // The state is being restored. A task reports that or finds another node.
        guard let found = driver.answer(query, of: slot, KeyValueStore.self) else {
            return job.request.runTask()
        }
        // A task waits until the key is free.
        if case .locked = found { return job.request.runTask() }
        let index = driver.appliedIndex(of: slot)
        if case .value(let value, let version) = found, job.preconditions == nil {
            // The most frequent answer to a read: what `KeyRequest.answer` gives, without its strings.
            return job.request.answer(body: value) { headers in
                headers.add("Content-Type", "application/octet-stream")
                headers.add("Kraft-Group", job.group.string)
                headers.add("Kraft-Index: ", index.rawValue, "\r\n")
                headers.add("Kraft-Version: ", version.rawValue, "\r\n")
                headers.add("ETag: \"", version.rawValue, "\"\r\n")
            }
        }
        do throws(HTTPFault) {
            answer(job, try KeyRequest.answer(found, group: job.group, index: index), isRead: true)
        } catch {
            job.request.answer(.fault(error))
        }
    }

    /// The most frequent answer to a write.
    private func answerPut(_ job: Job, _ index: LogIndex, _ version: LogIndex) {
        scratch.removeAll(keepingCapacity: true)
        scratch.append(contentsOf: #"{"group":""#.utf8)
        scratch.append(contentsOf: job.group.string.utf8)
        scratch.append(contentsOf: #"","index":"#.utf8)
        scratch.append(decimal: index.rawValue)
        scratch.append(contentsOf: #","version":"#.utf8)
        scratch.append(decimal: version.rawValue)
        scratch.append(UInt8(ascii: "}"))
        job.request.answer(body: scratch) {
            $0.add("Content-Type: application/json\r\nETag: \"", version.rawValue, "\"\r\n")
        }
    }

    private func answer(_ job: Job, _ answer: HTTPAnswer, isRead: Bool = false) {
        job.request.answer(job.preconditions?.applied(to: answer, isRead: isRead) ?? answer)
    }

    private func fail(_ job: Job, _ error: KraftError) {
        let fault = HTTPFault.ofKey(error, group: job.group, isRead: job.key != nil) { node in
            node == server.kraft.node
                ? server.book.own : AddressBook.address(of: node, among: driver.peers)
        }
        job.request.answer(.fault(fault))
    }
}

import KraftHTTP
import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft
import KraftServer

/// Runs one HTTP request on a key, from its start to its answer. `KeyLoop` calls `start`, which
/// reads the key or proposes the write. The keyspace routes and retries the call, and ends it with
/// `succeeded` or `failed`. If a replica is on this node, `read` gets its store directly, and
/// nothing is encoded.
///
/// A job is confined to the node's event loop, and is reused for later requests.
final class KeyJob: MachineRead<KeyValueStore>, @unchecked Sendable {
    private struct Open {
        var request: LoopRequest
        /// Nil for writes.
        var read: (key: KeyValueStore.Key, isLocal: Bool)?
        var session: SessionToken?
        var preconditions: Preconditions?
        /// The result of the read, if this node's replica served it.
        var found: KeyValueStore.Answer?
    }

    private unowned let loop: KeyLoop
    // Exclusivity checks are off: accesses can't overlap, and each request makes several.
    @exclusivity(unchecked) private var current: Open?
    @exclusivity(unchecked) private var encoded = ByteWriter()
    @exclusivity(unchecked) private var body: [UInt8] = []

    init(_ loop: KeyLoop) {
        self.loop = loop
        super.init()
        trace.describeRequest = { [unowned self] in current?.request.routeName }
    }

    func start(
        _ work: KeyRequest, _ request: LoopRequest, _ session: SessionUse? = nil,
        _ preconditions: Preconditions? = nil, in keyspace: LoopKeyspace
    ) {
        current = Open(request: request, session: session?.token, preconditions: preconditions)
        let timeout = Nanoseconds(request.timeout)
        trace.parent = request.trace
        encoded.removeAll()
        switch work {
        case .read(let key, let consistency):
            current?.read = (key, consistency == .local)
            loop.store.evictor?.note(readOf: key.bytes)
            return keyspace.read(key.bytes, consistency, timeout: timeout, self)
        case .write(let write): write.encode(into: &encoded)
        case .guardedWrite(let write): write.encode(into: &encoded)
        }
        var command = encoded.bytes
        // Protect a key that looks like a client's lock from eviction.
        if case .write(let write) = work { write.markLock(in: &command) }
        // Release a large buffer, or each job would keep the memory of its longest value.
        if command.count > 4 << 10 { encoded = ByteWriter() }
        keyspace.propose(
            command, on: work.key.bytes, in: session.map { .given($0.tag) } ?? .pooledIfForwarded,
            timeout: timeout, self)
    }

    // MARK: Reading

    override func read(_ store: borrowing KeyValueStore, at now: GroupTime) -> Bool {
        guard let (key, isLocal) = current?.read else { return false }
        let found = store.answer(isLocal ? .getPast(key, locksAfter: .zero) : .get(key), at: now)
        if case .locked = found { return false }
        current?.found = found
        return true
    }

    override func encodedQuery() -> [UInt8] {
        [StoreQuery.get.rawValue] + (current?.read?.key.bytes ?? [])
    }

    // MARK: Answers

    override func succeeded(_ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        guard let job = current.take(), let group else { return }
        if job.read != nil { return answerRead(job, reply, group, index) }
        if let session = job.session { loop.sessions.used(session) }
        var reader = ByteReader(reply)
        guard node.isNone, case .written(let version)? = try? KeyValueStore.Reply(from: &reader)
        else { return answer(job, HTTPAnswer(reply, group: group, index: index)) }
        // Fast path for the most common answer to a write. It builds the same bytes as
        // `KeyRequest.answer`, without intermediate strings.
        body.removeAll(keepingCapacity: true)
        body.append(contentsOf: #"{"group":""#.utf8)
        body.append(contentsOf: group.string.utf8)
        body.append(contentsOf: #"","index":"#.utf8)
        body.append(decimal: index.rawValue)
        body.append(contentsOf: #","version":"#.utf8)
        body.append(decimal: version.rawValue)
        body.append(UInt8(ascii: "}"))
        job.request.answer(body: body) {
            $0.add("Content-Type: application/json\r\nETag: \"", version.rawValue, "\"\r\n")
        }
    }

    private func answerRead(
        _ job: Open, _ reply: UnsafeRawBufferPointer, _ group: GroupName, _ index: LogIndex
    ) {
        let found = job.found ?? KeyValueStore.Answer(get: reply)
        if case .missing = found {
            loop.store.counts.note(hits: 0, misses: 1)
        } else {
            loop.store.counts.note(hits: 1, misses: 0)
        }
        if case .value(let value, let version) = found, job.preconditions == nil, node.isNone {
            // Fast path for the most common answer to a read.
            return job.request.answer(body: value) { headers in
                headers.add("Content-Type", "application/octet-stream")
                headers.add("Kraft-Group", group.string)
                headers.add("Kraft-Index: ", index.rawValue, "\r\n")
                headers.add("Kraft-Version: ", version.rawValue, "\r\n")
                headers.add("ETag: \"", version.rawValue, "\"\r\n")
            }
        }
        do throws(HTTPFault) {
            answer(job, try KeyRequest.answer(found, group: group, index: index))
        } catch {
            answer(job, .fault(error))
        }
    }

    override func failed(_ error: KraftError) {
        guard let job = current.take() else { return }
        // The group isn't on this node, so the route's task forwards the request over HTTP.
        guard error.code != .notFound else { return job.request.runTask() }
        job.request.answer(.fault(.ofKey(error, address: job.request.address(of:))))
    }

    private func answer(_ job: Open, _ answer: HTTPAnswer) {
        var answer = answer
        if !node.isNone { answer.headers.append(.init(name: "Kraft-Forwarded", value: "\(node)")) }
        job.request.answer(
            job.preconditions?.applied(to: answer, isRead: job.read != nil) ?? answer)
    }
}

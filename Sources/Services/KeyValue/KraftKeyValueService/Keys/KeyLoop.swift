import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// Starts HTTP requests on single keys directly on the node's event loop, which saves a task for
/// each. `KeyRoutes` calls `start`, which parses the request and hands it to a `KeyJob`.
///
/// `@unchecked Sendable`: loop-confined.
final class KeyLoop: @unchecked Sendable {
    let sessions: SessionKeeper
    let store: StoreKeyspace
    /// One reusable job for each request slot, indexed by `LoopRequest.place`. Exclusivity checks
    /// are off: accesses can't overlap, and each request makes several.
    @exclusivity(unchecked) private var jobs: [KeyJob] = []

    init(_ store: StoreKeyspace, _ sessions: SessionKeeper) {
        (self.store, self.sessions) = (store, sessions)
    }

    /// Starts a request. Returns false if it must be forwarded to another node over HTTP instead.
    func start(_ request: LoopRequest, _ action: KeyAction) throws(HTTPFault) -> Bool {
        guard let keyspace = store.current else { return false }
        while jobs.count <= request.place { jobs.append(KeyJob(self)) }
        let job = jobs[request.place]
        job.staysHere = false
        if let key = request.withPlainPart({ KeyValueStore.Key(copying: $0) }) {
            let work = try KeyRequest(action, key, QueryParameters(), body: request.body)
            job.start(work, request, in: keyspace)
            return true
        }
        let call = try KeyCall(action, request.whole)
        // A request is forwarded only once.
        job.staysHere = call.request.isForwarded
        job.start(call.work, request, call.session, call.preconditions, in: keyspace)
        return true
    }
}

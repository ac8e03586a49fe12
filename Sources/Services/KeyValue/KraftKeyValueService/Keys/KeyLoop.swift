import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// Carries out HTTP requests on keys, on the node's loop.
///
/// `@unchecked Sendable`: loop-confined.
final class KeyLoop: @unchecked Sendable {
    let sessions: SessionKeeper
    let store: StoreKeyspace
    /// By the requests' places. Unchecked: accesses can't overlap, and each request makes several.
    @exclusivity(unchecked) private var jobs: [KeyJob] = []

    init(_ store: StoreKeyspace, _ sessions: SessionKeeper) {
        (self.store, self.sessions) = (store, sessions)
    }

    /// Returns false if another node must be asked over HTTP.
    func take(_ request: LoopRequest, _ action: KeyAction) throws(HTTPFault) -> Bool {
        guard let keyspace = store.current else { return false }
        while jobs.count <= request.place { jobs.append(KeyJob(self)) }
        let job = jobs[request.place]
        // Nodes of format 3 don't say at which index they have carried a call out.
        job.staysHere = keyspace.format < .withPeerCalls
        if let key = request.withPlainPart({ KeyValueStore.Key(copying: $0) }) {
            let work = try KeyRequest(action, key, QueryParameters(), body: request.body)
            job.start(work, request, in: keyspace)
            return true
        }
        let call = try KeyCall(action, request.whole)
        if case .guardedWrite = call.work,
            let rejection = request.rejection(
                to: "this use of If-Match or If-None-Match", of: .withStoreEdits)
        {
            throw HTTPFault(rejection) { _ in nil }
        }
        if call.request.isForwarded { job.staysHere = true }
        job.start(call.work, request, call.session, call.preconditions, in: keyspace)
        return true
    }
}

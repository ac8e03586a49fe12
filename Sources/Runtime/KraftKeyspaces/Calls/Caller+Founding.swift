/// Lets calls wait until their keyspace's groups have been founded, instead of asking all nodes again and again.
extension Caller {
    /// The calls that wait for one keyspace, by the order of their arrival.
    final class FoundingWait {
        fileprivate var calls: [Int: GroupCall] = [:]
        fileprivate var count: Int = 0
    }

    /// Groups may serve while the directory can't say so, so a call tries again after this time.
    private static let foundingWaitLimit: Duration = .seconds(1)

    /// Makes the next attempt when the call's keyspace is ready, or after `time`. Returns false, and does
    /// nothing, unless that keyspace is being founded.
    func awaitFounding(_ call: GroupCall, atMost time: Duration) -> Bool {
        guard let contact = call.attempt.contact, !contact.isTracking, let table = contact.table,
            let wait = wait(for: table)
        else { return false }
        let number: Int = wait.count
        wait.count += 1
        wait.calls[number] = call
        network.after(min(time, Caller.foundingWaitLimit)) { [self] in resume(number, of: wait) }
        return true
    }

    private func wait(for table: KeyspaceTable) -> FoundingWait? {
        let key = ObjectIdentifier(table)
        if let wait = foundingWaits[key] { return wait }
        let isFounding: Bool = table.afterFounding { [weak self] in
            guard let self else { return }
            _ = network.execute {
                guard let wait = self.foundingWaits.removeValue(forKey: key) else { return }
                for number in wait.calls.keys.sorted() { self.resume(number, of: wait) }
            }
        }
        if isFounding { foundingWaits[key] = FoundingWait() }
        return foundingWaits[key]
    }

    private func resume(_ number: Int, of wait: FoundingWait) {
        if let call = wait.calls.removeValue(forKey: number) { attempt(call) }
    }
}

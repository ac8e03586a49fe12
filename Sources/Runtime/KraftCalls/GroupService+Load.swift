/// Passes the calls that this adapter serves to their replicas' `ReplicaMeter`s.
extension GroupService {
    /// Samples the keys of these replicas from now on, and of no others.
    func sampleKeys(of replicas: [(name: GroupName, rate: Double)]) {
        for meter in samplingMeters { meter.setSampling(rate: nil) }
        samplingMeters = replicas.compactMap { name, rate in
            let meter: ReplicaMeter? = host.openReplica(of: name)?.box.meter
            meter?.setSampling(rate: rate)
            return meter
        }
    }

    func keys(ofStep payload: [UInt8]) -> [[UInt8]] {
        ByteReader.value(TransactionCommand.self, of: payload, as: .command)?.share?.steps
            .map(\.key.bytes) ?? []
    }

    func sample(_ call: GroupCall, in group: GroupContact) {
        host.openReplica(at: GroupSlot(rawValue: group.slot))?.box.existingMeter?.sample {
            guard let keyspace = keyspace(of: group), call.attempt.poll == nil else { return [] }
            switch call.attempt.work {
            case .write: return keyspace.writtenKeys(of: call.attempt.payload)
            case .transact: return keys(ofStep: call.attempt.payload)
            case .read, .other:
                return call.routingKey.map { [$0] } ?? (try? call.encodedQuery()).map(
                    keyspace.keys(ofQuery:)) ?? []
            }
        }
    }
}

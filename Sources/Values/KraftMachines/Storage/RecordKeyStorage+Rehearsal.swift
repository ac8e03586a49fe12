import KraftRouting

/// Runs a command on a copy of the records before it is proposed, to find its keys or to compare two runs.
extension RecordKeyStorage {
    func trial(
        of commands: [[UInt8]], at context: ApplyContext, in machine: Machine,
        _ state: KeyedGroupState, mayRepeat: () -> Bool
    ) -> TrialFinding? {
        machine.trial(
            of: commands, at: context.at(state.stage), storingAs: target(at: state.program.step),
            mayRepeat: mayRepeat)
    }

    func rehearse(
        _ command: [UInt8], at context: ApplyContext, in machine: Machine, _ state: KeyedGroupState
    ) -> KeySet? {
        guard !Machine.traits.isObject,
            let decoded = ByteReader.value(Machine.Command.self, of: command, as: .command)
        else { return nil }
        var copy: Machine = machine.detached()
        let log = RecordUndoLog()
        defer { log.end() }
        log.audit(KeyOwnership(allKeysOf: Machine.self))
        log.target = target(at: state.program.step)
        log.audit?.shareReads = []
        // A write that changes nothing is in no footprint. Letting it pass would reveal the key's value.
        log.audit?.rehearsedWrites = []
        // The keys count whatever the outcome, because an error can tell of other records too.
        _ = try? copy.run(decoded, at: context.at(state.stage), judgedBy: log)
        let written: [KeyInterval] = (log.audit?.rehearsedWrites ?? []).map(KeyInterval.init(key:))
        return KeySet((log.audit?.shareReads ?? []).flatMap(\.keys.intervals) + written)
    }
}

import KraftBase
import KraftKeyValue

// Commands that a run has accepted, but leaves to later runs. The answers behind such a command wait
// with it, so that the client gets all answers in order.

extension RedisRun {
    /// A text, or a command that only reads, encoded as in `Call.reads`.
    struct Postponed {
        var replyKind: ReplyKind
        var bytes: [UInt8]
    }

    func isOmitted(_ item: Item) -> Bool {
        if case .text = item.replyKind { return false }
        return calls[item.index].isOmitted(item.replyKind)
    }

    /// Postpones the item at `first` and all later items to the next run.
    mutating func postpone(from first: Int, _ textStart: Int) {
        locateCommands()
        var textStart = textStart
        var rest: [Postponed] = []
        for item in items[first...] {
            if case .text = item.replyKind {
                let text = Array(texts.bytes[textStart..<item.index])
                rest.append(Postponed(replyKind: .text, bytes: text))
                textStart = item.index
            } else {
                let command = calls[item.index].takeUnwritten()
                rest.append(Postponed(replyKind: item.replyKind, bytes: command))
            }
        }
        postponed = rest + postponed
        isNextAlone = true
    }

    /// Begins the run with what the last one has postponed. Returns false if that is nothing.
    mutating func resume(_ route: (UnsafeRawBufferPointer) -> Int?) -> Bool {
        guard !postponed.isEmpty else { return false }
        let next = postponed.prefix(isNextAlone ? 1 : readLimit)
        postponed.removeFirst(next.count)
        isNextAlone = false
        for command in next {
            if case .text = command.replyKind {
                add { $0.bytes.append(contentsOf: command.bytes) }
                continue
            }
            var single = Call(group: 0)
            single.reads.write(raw: command.bytes)
            guard let group = single.group(route) else {
                add { $0.error("TRYAGAIN the keys were in a group that has been split") }
                continue
            }
            kind = .reads
            let call = callIndex(of: group)
            let start = calls[call].reads.count
            if start > 0 { calls[call].progress.count += 1 }
            calls[call].reads.write(raw: command.bytes)
            items.append(Item(replyKind: command.replyKind, start: UInt32(start), index: call))
        }
        return true
    }
}

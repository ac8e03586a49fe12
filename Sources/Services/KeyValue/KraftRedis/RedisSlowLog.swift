/// The node's slow requests, as `SLOWLOG` presents them.
package struct RedisSlowLog {
    /// `words` stand where Redis has the command's arguments.
    package typealias Entry = (id: Int, unixSeconds: UInt64, microseconds: UInt64, words: [String])

    /// The latest first.
    package var entries: () -> [Entry] = { [] }
    package var reset: () -> Void = {}

    func answer(_ reader: borrowing RedisReader, _ out: inout RedisWriter) {
        switch (reader.word(1), reader.count) {
        case ("len", 2): out.number(Int64(entries().count))
        case ("reset", 2):
            reset()
            out.simple("OK")
        case ("get", 2...3):
            guard let count = reader.count == 2 ? 10 : try? reader.number(2), count >= -1 else {
                return out.error("ERR count should be greater than or equal to -1")
            }
            let shown: ArraySlice<Entry> = entries().prefix(count < 0 ? .max : Int(count))
            out.array(shown.count)
            for entry in shown {
                out.array(6)
                out.number(Int64(entry.id))
                out.number(Int64(entry.unixSeconds))
                out.number(Int64(entry.microseconds))
                out.bulks(entry.words.map { Array($0.utf8) })
                // The client's address and name aren't kept.
                out.bulk("")
                out.bulk("")
            }
        default: out.error("ERR SLOWLOG has GET [count], LEN and RESET")
        }
    }
}

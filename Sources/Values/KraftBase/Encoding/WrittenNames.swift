/// The field names of one value that have been written so far. A name that repeats is written as its
/// number.
struct WrittenNames: ~Copyable {
    /// The names up to the first that isn't a `ShortText`. They have the lowest numbers.
    private var short = UniqueList<ShortText>()
    private var rest = UniqueList<String>()

    private var isFull: Bool { short.count + rest.count == ValueFormat.numberedNames }

    mutating func removeAll() {
        short.removeAll()
        rest.removeAll()
    }

    @inline(__always)
    mutating func write(_ name: String, to output: inout UniqueList<UInt8>) {
        guard let text = ShortText(name) else {
            for number in short.indices where short[number].equals(name) {
                return output.write(.unsigned, UInt64(number))
            }
            return writeAmongRest(name, to: &output)
        }
        for number in short.indices where short[number] == text {
            return output.write(.unsigned, UInt64(number))
        }
        guard rest.count == 0 else { return writeAmongRest(name, to: &output) }
        if !isFull { short.append(text) }
        text.write(to: &output)
    }

    private mutating func writeAmongRest(_ name: String, to output: inout UniqueList<UInt8>) {
        for index in rest.indices where rest[index] == name {
            return output.write(.unsigned, UInt64(short.count + index))
        }
        if !isFull { rest.append(name) }
        name.write(to: &output)
    }
}

import KraftBase
import KraftKeyValue

// Parses the numbers, expiry times and options in the arguments of Redis commands. A wrong argument
// throws a `RedisProblem`, with Redis's own error text where it has one.

/// Why a command isn't executed. The text begins with an error code in capitals.
struct RedisProblem: Error {
    var text: String

    init(_ text: String) { self.text = text }

    static let syntax = RedisProblem("ERR syntax error")
    static let notANumber = RedisProblem("ERR value is not an integer or out of range")
    static let malformedReply = RedisProblem("ERR the answer can't be read")
    static let tooLongValues = RedisProblem(
        "ERR overloaded the values are too long to be read together")
    static let keySize = RedisProblem(
        "ERR a key must have 1 to \(KeyValueStore.keySizeLimitBytes) bytes, with its database's prefix"
    )
    static let valueSize: RedisProblem = RedisProblem(
        "ERR string exceeds maximum allowed size (proto-max-bulk-len)")
    static let commandSize: RedisProblem = RedisProblem(
        "ERR too_large a command may have \(RedisReader.commandSizeLimitBytes >> 20) MiB")
    static let unknownGroups = RedisProblem("ERR unavailable this node doesn't know the groups yet")
    static func time(_ command: RedisCommand) -> RedisProblem {
        RedisProblem("ERR invalid expire time in '\(command.rawValue)' command")
    }
}

extension RedisReader {
    func number(_ index: Int) throws(RedisProblem) -> Int64 {
        guard let number = withArgument(index, RedisNumber.parse) else { throw .notANumber }
        return number
    }

    /// A time in an argument, in milliseconds. The store must be able to keep it.
    private func milliseconds(
        _ index: Int, isSeconds: Bool, isAbsolute: Bool, of command: RedisCommand
    ) throws(RedisProblem) -> Int64 {
        let (time, isOver) = try number(index).multipliedReportingOverflow(
            by: isSeconds ? 1_000 : 1)
        let limit =
            isAbsolute
            ? KeyValueStore.expiryLimitMilliseconds : KeyValueStore.timeToLiveLimitMilliseconds
        guard !isOver, time <= limit else { throw .time(command) }
        return time
    }

    private static func expiry(at time: Int64, isAbsolute: Bool) -> KeyValueStore.Expiry {
        isAbsolute
            ? .at(GroupTime(milliseconds: UInt64(time))) : .after(milliseconds: UInt64(time))
    }

    /// Parses the argument at `index` as the expiry of a value that is being set. The time must be
    /// above zero.
    func expiry(
        _ index: Int, isSeconds: Bool, isAbsolute: Bool, of command: RedisCommand
    ) throws(RedisProblem) -> KeyValueStore.Expiry {
        let time = try milliseconds(
            index, isSeconds: isSeconds, isAbsolute: isAbsolute, of: command)
        guard time > 0 else { throw .time(command) }
        return RedisReader.expiry(at: time, isAbsolute: isAbsolute)
    }

    /// The expiry change requested by `EXPIRE` and similar commands. A time in the past deletes the
    /// key.
    func expiryChange(
        of command: RedisCommand
    ) throws(RedisProblem) -> (KeyValueStore.Expiry, KeyValueStore.ExpiryCondition) {
        // Parse the options first, so that their errors are reported first.
        let condition = try expiryCondition()
        let isSeconds = command == .expire || command == .expireat
        let isAbsolute = command == .expireat || command == .pexpireat
        let time = try milliseconds(
            2, isSeconds: isSeconds, isAbsolute: isAbsolute, of: command)
        guard time > 0 else { return (.at(.zero), condition) }
        return (RedisReader.expiry(at: time, isAbsolute: isAbsolute), condition)
    }

    private func expiryCondition() throws(RedisProblem) -> KeyValueStore.ExpiryCondition {
        var words: [String] = []
        for index in 3..<max(3, count) {
            let word = word(index)
            guard ["nx", "xx", "gt", "lt"].contains(word) else {
                throw RedisProblem(
                    "ERR Unsupported option \(String(decoding: self[index], as: UTF8.self))")
            }
            words.append(word)
        }
        if words.contains("nx"), words.contains(where: { $0 != "nx" }) {
            throw RedisProblem(
                "ERR NX and XX, GT or LT options at the same time are not compatible")
        }
        if words.contains("gt"), words.contains("lt") {
            throw RedisProblem("ERR GT and LT options at the same time are not compatible")
        }
        if words.contains("nx") { return .ifPersistent }
        // A key that doesn't expire counts as expiring last, so no expiry is later.
        if words.contains("gt") { return .ifLater }
        if words.contains("lt") { return words.contains("xx") ? .ifExpiringAndEarlier : .ifEarlier }
        return words.contains("xx") ? .ifExpiring : .always
    }
}

/// The options of `SET` and `GETEX`.
struct RedisValueOptions {
    var flags: EditFlags = []
    /// For `IFEQ`: the index of the argument with the value that the key must have.
    var expected: Int?
    var expiry: KeyValueStore.Expiry

    var hasTime: Bool { expiry != .never && expiry != .unchanged }

    init(
        _ reader: borrowing RedisReader, of command: RedisCommand
    ) throws(RedisProblem) {
        let isSet = command == .set
        expiry = isSet ? .never : .unchanged
        var time: (word: String, index: Int)?
        /// Whether `KEEPTTL` or `PERSIST` was given, which exclude a time.
        var hasOther = false
        var index = isSet ? 3 : 2
        while index < reader.count {
            let word = reader.word(index)
            index += 1
            switch word {
            case "nx" where isSet && flags.isDisjoint(with: [.ifPresent, .ifEqual]):
                flags.insert(.ifMissing)
            case "xx" where isSet && flags.isDisjoint(with: [.ifMissing, .ifEqual]):
                flags.insert(.ifPresent)
            case "ifeq" where isSet && index < reader.count:
                guard flags.isDisjoint(with: [.ifMissing, .ifPresent]) else { throw .syntax }
                flags.insert(.ifEqual)
                expected = index
                index += 1
            case "get" where isSet: flags.insert(.returnsOld)
            case "keepttl" where isSet && time == nil:
                (hasOther, expiry) = (true, .unchanged)
            case "persist" where !isSet && time == nil:
                (hasOther, expiry) = (true, .never)
            case "ex", "px", "exat", "pxat":
                guard index < reader.count, !hasOther, time == nil || time?.word == word else {
                    throw .syntax
                }
                time = (word, index)
                index += 1
            default: throw .syntax
            }
        }
        guard let time else { return }
        expiry = try reader.expiry(
            time.index, isSeconds: time.word.hasPrefix("ex"), isAbsolute: time.word.hasSuffix("at"),
            of: command)
    }
}

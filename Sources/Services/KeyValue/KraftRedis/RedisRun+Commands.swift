import KraftKeyValue

// Translates each Redis command on keys into reads or edits of its group's `KeyValueStore`. They
// are appended to a call, which is the batch that goes to that Raft group. RedisRun+Answers.swift
// turns the replies into the client's answer.

extension RedisRun {
    /// Adds a command's reads or edits to its call. Returns how to build the command's answer from
    /// the group's replies.
    static func add(
        _ command: RedisCommand, _ reader: borrowing RedisReader, to call: inout Call
    ) throws(RedisProblem) -> ReplyKind {
        /// Appends one edit. `key`, `value` and `expected` are indexes of the command's arguments.
        func edit(
            _ operation: EditOperation, _ flags: EditFlags = [], value: Int? = nil,
            expected: Int? = nil, number: Int64 = 0, key: Int = 1,
            expiry: KeyValueStore.Expiry = .never,
            condition: KeyValueStore.ExpiryCondition = .always
        ) {
            let none = UnsafeRawBufferPointer(start: nil, count: 0)
            reader.withArgument(key) { key in
                reader.withArgument(value ?? 0) { valueBytes in
                    reader.withArgument(expected ?? 0) { expectedBytes in
                        call.edits.add(
                            operation, flags, key: key, value: value == nil ? none : valueBytes,
                            expected: expected == nil ? none : expectedBytes, number: number,
                            expiry: expiry, condition: condition)
                    }
                }
            }
            if call.transaction != nil { call.endStep(on: reader[key]) }
        }
        switch command {
        case .get:
            call.read(.value, reader, 1)
            return .value
        case .strlen:
            call.read(.length, reader, 1)
            return .number
        case .memory:
            guard reader.count == 3 || reader.count == 5 && reader.word(3) == "samples" else {
                throw .syntax
            }
            call.read(.length, reader, 2)
            return .memory(reader.withArgument(2) { $0.count } + KeyValueStore.keyOverheadBytes)
        case .object:
            call.read(.length, reader, 2)
            return .encoding
        case .type:
            call.read(.presence, reader, 1)
            return .type
        case .getrange, .substr:
            let range = (try reader.number(2), try reader.number(3))
            call.read(.value, reader, 1)
            return .range(range.0, range.1)
        case .mget:
            for key in 1..<reader.count { call.read(.value, reader, key) }
            return .array(reader.count - 1)
        case .exists, .touch:
            for key in 1..<reader.count { call.read(.presence, reader, key) }
            return .count(reader.count - 1)
        case .set:
            guard reader.count > 3 else {
                edit(.set, value: 2)
                return .set
            }
            let options = try RedisValueOptions(reader, of: command)
            // `SET … NX` with an expiry and a short value is how clients take a lock. Mark the key,
            // so that it is never evicted.
            let isLock =
                options.flags.contains(.ifMissing) && options.hasTime
                && reader.withArgument(2) { $0.count } <= KeyValueStore.lockValueLimitBytes
            edit(
                .set, options.flags.union(isLock ? [.isLock, .isLasting] : []), value: 2,
                expected: options.expected, expiry: options.expiry)
            return .set
        case .setex, .psetex:
            let expiry = try reader.expiry(
                2, isSeconds: command == .setex, isAbsolute: false, of: command)
            edit(.set, value: 3, expiry: expiry)
            return .set
        case .getex:
            let expiry = try RedisValueOptions(reader, of: command).expiry
            edit(.expire, .returnsOld, expiry: expiry)
            return .value
        case .expire, .pexpire, .expireat, .pexpireat:
            let (expiry, condition) = try reader.expiryChange(of: command)
            edit(.expire, expiry: expiry, condition: condition)
            return .count(1)
        case .persist:
            edit(.expire, expiry: .never, condition: .ifExpiring)
            return .count(1)
        case .ttl, .pttl:
            call.read(.timeLeft, reader, 1)
            return .time(isSeconds: command == .ttl)
        case .expiretime, .pexpiretime:
            call.read(.expiry, reader, 1)
            return .time(isSeconds: command == .expiretime)
        case .setnx:
            edit(.set, .ifMissing, value: 2)
            return .count(1)
        case .getset:
            edit(.set, .returnsOld, value: 2)
            return .value
        case .getdel:
            edit(.delete, .returnsOld)
            return .value
        case .delifeq:
            edit(.delete, .ifEqual, expected: 2)
            return .count(1)
        case .del, .unlink:
            for key in 1..<reader.count { edit(.delete, key: key) }
            return .count(reader.count - 1)
        case .mset, .msetnx:
            guard reader.count % 2 == 1 else {
                throw RedisProblem(
                    "ERR wrong number of arguments for '\(command.rawValue)' command")
            }
            for key in stride(from: 1, to: reader.count, by: 2) {
                edit(.set, value: key + 1, key: key)
            }
            guard command == .msetnx else { return .allSet(reader.count / 2) }
            call.requireMissingKeys()
            return .allAdded(reader.count / 2)
        case .incrbyfloat:
            edit(.addFraction, value: 2)
            return .fraction
        case .append: edit(.append, value: 2)
        case .incr: edit(.increment, number: 1)
        case .decr: edit(.increment, number: -1)
        case .incrby: edit(.increment, number: try reader.number(2))
        case .decrby:
            let by = try reader.number(2)
            guard by != .min else { throw RedisProblem("ERR decrement would overflow") }
            edit(.increment, number: -by)
        case .setrange:
            let offset = try reader.number(2)
            guard offset >= 0 else { throw RedisProblem("ERR offset is out of range") }
            edit(.overwrite, value: 3, number: offset)
        default: preconditionFailure("\(command) has no keys")
        }
        return .number
    }
}

extension RedisRun.Call {
    fileprivate mutating func read(
        _ part: StoreReads.Part, _ reader: borrowing RedisReader, _ index: Int
    ) {
        guard transaction == nil else { return addStep(reading: part, of: reader[index]) }
        reader.withArgument(index) { read(part, $0) }
    }
}

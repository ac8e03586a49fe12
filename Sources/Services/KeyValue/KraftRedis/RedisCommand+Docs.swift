// What `COMMAND DOCS` says about each command. `redis-cli` makes its help and its hints from this.

extension RedisCommand {
    private static let expiry: String =
        "EX seconds|PX milliseconds|EXAT unix-seconds|PXAT unix-milliseconds"

    /// Commas separate the arguments in `syntax`. An argument may be `[optional]`, `repeated ...`
    /// or `one|of|several`. Words in capitals are keywords.
    var docs: (group: String, summary: String, syntax: String) {
        switch self {
        case .acl: ("server", "Returns the name of the connection's token.", "WHOAMI")
        case .auth: ("connection", "Signs in with a token.", "[username], token")
        case .client:
            ("connection", "Names or shows connections.", "ID|INFO|LIST|GETNAME|SETNAME name")
        case .command: ("server", "Describes commands.", "[COUNT|INFO|DOCS], [name ...]")
        case .config: ("server", "Returns settings.", "GET, pattern ...")
        case .echo: ("connection", "Returns the message.", "message")
        case .hello:
            (
                "connection", "Chooses the protocol's version.",
                "[version], [AUTH username token], [SETNAME name]"
            )
        case .info: ("server", "Returns statistics.", "[section ...]")
        case .ping: ("connection", "Returns PONG, or the message.", "[message]")
        case .quit: ("connection", "Closes the connection.", "")
        case .readonly: ("connection", "Allows stale reads from this node.", "")
        case .readwrite: ("connection", "Makes reads linearizable again.", "")
        case .reset: ("connection", "Resets the connection's state.", "")
        case .role: ("server", "Returns master, because every node accepts writes.", "")
        case .select: ("connection", "Chooses the database.", "index")
        case .slowlog:
            (
                "server", "Lists, counts or forgets this node's slowest requests.",
                "subcommand, [count]"
            )
        case .time: ("server", "Returns the time by which keys expire.", "")
        case .wait:
            (
                "generic", "Returns 0. Acknowledged writes are on a majority already.",
                "replicas, timeout"
            )
        case .append: ("string", "Appends to a value.", "key, value")
        case .decr: ("string", "Subtracts 1 from an integer.", "key")
        case .decrby: ("string", "Subtracts from an integer.", "key, decrement")
        case .delifeq: ("string", "Deletes a key if it has this value.", "key, value")
        case .get: ("string", "Returns a value.", "key")
        case .getdel: ("string", "Returns a value and deletes its key.", "key")
        case .getex:
            ("string", "Returns a value and changes its expiry.", "key, [\(Self.expiry)|PERSIST]")
        case .getrange, .substr: ("string", "Returns a part of a value.", "key, start, end")
        case .getset: ("string", "Sets a value and returns the old one.", "key, value")
        case .incr: ("string", "Adds 1 to an integer.", "key")
        case .incrby: ("string", "Adds to an integer.", "key, increment")
        case .incrbyfloat: ("string", "Adds to a decimal number.", "key, increment")
        case .mget: ("string", "Returns several values.", "key ...")
        case .mset: ("string", "Sets several values atomically.", "key value ...")
        case .msetnx: ("string", "Sets several values if all keys are missing.", "key value ...")
        case .psetex: ("string", "Sets a value that expires.", "key, milliseconds, value")
        case .set:
            (
                "string", "Sets a value.",
                "key, value, [NX|XX|IFEQ old], [GET], [\(Self.expiry)|KEEPTTL]"
            )
        case .setex: ("string", "Sets a value that expires.", "key, seconds, value")
        case .setnx: ("string", "Sets a value if its key is missing.", "key, value")
        case .setrange: ("string", "Overwrites a part of a value.", "key, offset, value")
        case .strlen: ("string", "Returns a value's length.", "key")
        case .copy: ("generic", "Copies a key.", "key, destination, [DB index], [REPLACE]")
        case .del, .unlink: ("generic", "Deletes keys.", "key ...")
        case .exists, .touch: ("generic", "Counts the keys that exist.", "key ...")
        case .expire: ("generic", "Sets a key's time to live.", "key, seconds, [NX|XX|GT|LT]")
        case .pexpire: ("generic", "Sets a key's time to live.", "key, milliseconds, [NX|XX|GT|LT]")
        case .expireat: ("generic", "Sets a key's expiry.", "key, unix-seconds, [NX|XX|GT|LT]")
        case .pexpireat:
            ("generic", "Sets a key's expiry.", "key, unix-milliseconds, [NX|XX|GT|LT]")
        case .expiretime: ("generic", "Returns a key's expiry in Unix seconds.", "key")
        case .pexpiretime: ("generic", "Returns a key's expiry in Unix milliseconds.", "key")
        case .ttl: ("generic", "Returns a key's time to live in seconds.", "key")
        case .pttl: ("generic", "Returns a key's time to live in milliseconds.", "key")
        case .persist: ("generic", "Removes a key's expiry.", "key")
        case .memory: ("server", "Returns the bytes that a key takes.", "USAGE, key")
        case .object: ("generic", "Returns raw if the key exists.", "ENCODING, key")
        case .rename: ("generic", "Renames a key.", "key, newkey")
        case .renamenx: ("generic", "Renames a key if the new name is free.", "key, newkey")
        case .type: ("generic", "Returns string if the key exists.", "key")
        case .dbsize: ("server", "Counts the database's keys.", "")
        case .flushall: ("server", "Deletes the keys of all databases.", "[ASYNC|SYNC]")
        case .flushdb: ("server", "Deletes the database's keys.", "[ASYNC|SYNC]")
        case .keys: ("generic", "Returns all keys that match.", "pattern")
        case .randomkey: ("generic", "Returns some key.", "")
        case .scan:
            (
                "generic", "Iterates over keys.",
                "cursor, [MATCH pattern], [COUNT count], [TYPE type]"
            )
        case .eval:
            ("scripting", "Runs a Lua script atomically.", "script, numkeys, [key ...], [arg ...]")
        case .evalsha:
            ("scripting", "Runs a cached script atomically.", "sha1, numkeys, [key ...], [arg ...]")
        case .script:
            ("scripting", "Manages this node's cached scripts.", "LOAD script|EXISTS sha1|FLUSH")
        case .discard: ("transactions", "Discards the queued commands.", "")
        case .exec: ("transactions", "Executes the queued commands atomically.", "")
        case .multi: ("transactions", "Begins to queue commands.", "")
        case .unwatch: ("transactions", "Forgets the watched keys.", "")
        case .watch: ("transactions", "Makes EXEC fail if these keys change.", "key ...")
        }
    }
}

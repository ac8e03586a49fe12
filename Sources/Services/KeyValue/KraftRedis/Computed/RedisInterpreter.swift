/// Caches and runs the scripts of `EVAL`, `EVALSHA` and `SCRIPT`. The protocol keeps Lua out of
/// this module; the key-value service implements it. It is called on worker threads, never on the
/// node's event loop.
package protocol RedisInterpreter: AnyObject, Sendable {
    /// Caches a script, and returns the name by which `EVALSHA` finds it.
    func keep(_ source: [UInt8]) -> String
    /// A cached script; nil if there is none with this name.
    func source(named name: String) -> [UInt8]?
    /// Empties the cache.
    func forgetAll()

    /// The error answer for a script that doesn't compile; nil if it does.
    func rejection(to source: [UInt8]) -> [UInt8]?

    /// Runs a script, and returns the encoded answer for the client. Nil if `call` has returned
    /// nil.
    ///
    /// - Parameter source: The script.
    /// - Parameter input: A RESP array of the protocol's version, the keys, the other arguments,
    ///   and the seed of `math.random`.
    /// - Parameter call: Executes a command of the script. It gets the command as clients send it,
    ///   and returns the answer in RESP2, or nil to abandon the script.
    func run(_ source: [UInt8], input: [UInt8], call: ([UInt8]) -> [UInt8]?) -> [UInt8]?
}

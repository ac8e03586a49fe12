/// Keeps scripts, and runs them. Used on any thread, and never on the loop.
public protocol RedisInterpreter: AnyObject, Sendable {
    /// Keeps a script, and returns its name.
    func keep(_ source: [UInt8]) -> String
    func source(named name: String) -> [UInt8]?
    func forgetAll()

    /// The error answer for a script that doesn't compile; nil if it does.
    func rejection(to source: [UInt8]) -> [UInt8]?

    /// Returns the answer for the client. Nil if `call` has returned nil.
    ///
    /// - `input`: an array of the protocol's version, the keys and the other arguments.
    /// - `call`: gets a command as clients send it, and returns its answer in version 2.
    func run(_ source: [UInt8], input: [UInt8], call: ([UInt8]) -> [UInt8]?) -> [UInt8]?
}

/// Authenticates a Redis connection and authorizes its commands. `RedisServerStream` asks its
/// authorizer before it executes or queues a command.
package protocol RedisAuthorizer: AnyObject {
    /// The error for the reader's command; nil if the command is allowed.
    ///
    /// - Parameter command: Nil if the command is unknown.
    /// - Parameter reader: Has the command's arguments, whose number may be wrong.
    func refusal(of command: RedisCommand?, _ reader: borrowing RedisReader) -> String?

    /// The error for a key that a script, `RENAME` or `COPY` reads or changes; nil if that is
    /// allowed.
    func refusal(ofKey key: [UInt8], isWrite: Bool) -> String?

    /// Whether the token is valid. Nil if that isn't known yet: the stream asks again at the next
    /// call of its `next`.
    func signIn(_ token: [UInt8]) -> Bool?

    /// Forgets the connection's token, for `RESET`.
    func signOut()

    /// Whether `shows` may return false.
    var hidesKeys: Bool { get }

    /// Whether `SCAN` and `KEYS` may name this key.
    func shows(_ key: UnsafeRawBufferPointer) -> Bool
}

extension RedisReader {
    /// The password of `AUTH` or `HELLO`; nil if it has none. Any user name will do.
    func token(of command: RedisCommand) -> [UInt8]? {
        if command == .auth { return count == 2 || count == 3 ? self[count - 1] : nil }
        var index = 2
        while command == .hello, index + 2 < count {
            if word(index) == "auth" { return self[index + 2] }
            index += 2
        }
        return nil
    }
}

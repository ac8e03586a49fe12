import Foundation

/// Tells systemd how far the node is, for a unit of `Type=notify`.
enum Supervisor {
    /// Does nothing unless the supervisor has named a socket.
    ///
    /// - `state`: such as `READY=1`.
    static func tell(_ state: String) {
        #if os(Linux)
            guard
                var path = ProcessInfo.processInfo.environment["NOTIFY_SOCKET"].map({
                    Array($0.utf8)
                }),
                !path.isEmpty
            else { return }
            if path[0] == UInt8(ascii: "@") { path[0] = 0 }
            let address = withUnsafeBytes(of: sa_family_t(AF_UNIX), Array.init) + path
            let socket = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
            guard socket >= 0 else { return }
            defer { close(socket) }
            address.withUnsafeBytes { address in
                _ = sendto(
                    socket, state, state.utf8.count, Int32(MSG_DONTWAIT),
                    address.baseAddress?.assumingMemoryBound(to: sockaddr.self),
                    socklen_t(address.count))
            }
        #endif
    }
}

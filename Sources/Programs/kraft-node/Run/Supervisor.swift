import Foundation

/// Tells systemd when the node is ready and when it is stopping, for a unit of `Type=notify`. It
/// implements the `sd_notify` protocol: one datagram to the Unix socket in `NOTIFY_SOCKET`.
enum Supervisor {
    /// Sends a state such as `READY=1`. Does nothing without that variable, and ignores errors.
    static func tell(_ state: String) {
        #if os(Linux)
            guard
                var path = ProcessInfo.processInfo.environment["NOTIFY_SOCKET"].map({
                    Array($0.utf8)
                }),
                !path.isEmpty
            else { return }
            // A leading `@` stands for a socket in the abstract namespace.
            if path[0] == UInt8(ascii: "@") { path[0] = 0 }
            let address = withUnsafeBytes(of: sa_family_t(AF_UNIX), Array.init) + path
            #if canImport(Glibc)
                let socket = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
            #else
                let socket = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)
            #endif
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

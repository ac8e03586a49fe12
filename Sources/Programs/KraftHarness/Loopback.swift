import Foundation
import KraftLoop
import Synchronization

/// Thin wrappers of the system's TCP sockets on 127.0.0.1, for tests and tools that talk to nodes
/// without an event loop. The functions return file descriptors, which the caller must close.
package enum Loopback {
    /// Opens a non-blocking listener. Port 0 picks a free port. Nil if the port is taken.
    package static func listen(on port: UInt16) -> Int32? {
        open(port, isBlocking: false) { descriptor, address, size in
            var one: Int32 = 1
            setsockopt(
                descriptor, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<Int32>.size))
            return bind(descriptor, address, size) == 0 && Foundation.listen(descriptor, 64) == 0
        }
    }

    /// Opens a connection.
    ///
    /// - `timeoutSeconds`: how long each call on the socket may block. With nil the socket is
    ///   non-blocking, and the connection may still be in progress.
    package static func connect(to port: UInt16, timeoutSeconds: Int? = nil) -> Int32? {
        open(port, isBlocking: timeoutSeconds != nil) { descriptor, address, size in
            prepare(descriptor, timeoutSeconds: timeoutSeconds)
            return Foundation.connect(descriptor, address, size) == 0
                || timeoutSeconds == nil && errno == EINPROGRESS
        }
    }

    /// The next connection of a listener; nil if none is waiting. See `connect`.
    package static func accept(_ listener: Int32, timeoutSeconds: Int? = nil) -> Int32? {
        let descriptor = Foundation.accept(listener, nil, nil)
        guard descriptor >= 0 else { return nil }
        _ = fcntl(descriptor, F_SETFL, timeoutSeconds == nil ? O_NONBLOCK : 0)
        prepare(descriptor, timeoutSeconds: timeoutSeconds)
        return descriptor
    }

    package static func port(of descriptor: Int32) -> UInt16 {
        var address = sockaddr_in()
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        _ = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                getsockname(descriptor, $0, &size)
            }
        }
        return UInt16(bigEndian: address.sin_port)
    }

    private static func prepare(_ descriptor: Int32, timeoutSeconds: Int?) {
        var one: Int32 = 1
        setsockopt(
            descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &one, socklen_t(MemoryLayout<Int32>.size))
        var timeLimit = timeval(tv_sec: timeoutSeconds ?? 0, tv_usec: 0)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            setsockopt(
                descriptor, SOL_SOCKET, option, &timeLimit, socklen_t(MemoryLayout<timeval>.size))
        }
    }

    /// Makes a socket, and closes it again unless `use` succeeds with the port's address.
    private static func open(
        _ port: UInt16, isBlocking: Bool, _ use: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Bool
    ) -> Int32? {
        let descriptor = socket(AF_INET, Platform.streamSocketType, 0)
        guard descriptor >= 0 else { return nil }
        if !isBlocking { _ = fcntl(descriptor, F_SETFL, O_NONBLOCK) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr = in_addr(s_addr: UInt32(0x7F00_0001).bigEndian)
        let isOpen = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                use(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        if !isOpen { close(descriptor) }
        return isOpen ? descriptor : nil
    }

    /// Binds a socket to the port without listening. Nil if the port is taken or reserved.
    ///
    /// On Linux a server with `SO_REUSEADDR` can still listen on the port.
    fileprivate static func reserve(_ port: UInt16) -> Int32? {
        open(port, isBlocking: true) { descriptor, address, size in
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
            // The option is set after the bind, which would otherwise share a reserved port.
            var one: Int32 = 1
            return bind(descriptor, address, size) == 0
                && setsockopt(
                    descriptor, SOL_SOCKET, SO_REUSEADDR, &one,
                    socklen_t(MemoryLayout<Int32>.size)) == 0
        }
    }
}

/// Picks ports for nodes that must know each other's addresses before they start.
package enum FreePorts {
    #if os(Linux)
        private static let reservationLimit = 128
    #else
        /// Only on Linux can a node listen on a port that is reserved.
        private static let reservationLimit = 0
    #endif
    /// The sockets that hold the latest ports, the oldest first.
    private static let reservations = Mutex<[Int32]>([])

    /// Finds loopback ports on which nothing listens. They are below the range that the kernel uses
    /// for outgoing connections, so that no such connection can take a port meanwhile.
    ///
    /// The latest ports stay reserved, so no other run picks the port of a node that is down.
    package static func find(_ count: Int) -> [UInt16] {
        var ports: [UInt16] = []
        while ports.count < count {
            let port = UInt16.random(in: 20_000...32_000)
            guard !ports.contains(port), let socket = Loopback.reserve(port) else { continue }
            ports.append(port)
            reservations.withLock { sockets in
                sockets.append(socket)
                if sockets.count > reservationLimit { close(sockets.removeFirst()) }
            }
        }
        return ports
    }
}

import KraftMultiRaft
import KraftControl
import KraftKeyspaces
import KraftMachines
import KraftEngine
import KraftDirectory
import Synchronization

/// Connects nodes within the process, so that stored addresses need no ports. Each is confined to
/// its node's loop.
final class Pipes: Transport, @unchecked Sendable {
    private static let listeners = Mutex([String: Pipes]())

    private var address = ""
    private var loop: (any TransportLoop)?
    private var delegate: (any TransportDelegate)?
    private var farEnds: [ConnectionID: (pipes: Pipes, connection: ConnectionID)] = [:]

    func start(
        listen address: String, loop: any TransportLoop, delegate: any TransportDelegate
    ) throws(KraftError) -> String {
        (self.address, self.loop, self.delegate) = (address, loop, delegate)
        Pipes.listeners.withLock { $0[address] = self }
        return address
    }

    private func later(_ job: @escaping @Sendable (Pipes) -> Void) { loop?.schedule { job(self) } }

    func connect(_ near: ConnectionID, to address: String) {
        guard let listener = Pipes.listeners.withLock({ $0[address] }) else {
            return later { $0.delegate?.transportClosed(near) }
        }
        listener.later { listener in
            guard let far = listener.delegate?.transportAccepted() else {
                return self.later { $0.delegate?.transportClosed(near) }
            }
            listener.farEnds[far] = (self, near)
            self.later {
                $0.farEnds[near] = (listener, far)
                $0.delegate?.transportConnected(near)
            }
        }
    }

    func send(_ block: Block, on near: ConnectionID) {
        guard let (pipes, far) = farEnds[near] else { return }
        let bytes = Array(block.bytes)
        pipes.later { pipes in
            guard pipes.farEnds[far] != nil else { return }
            bytes.withUnsafeBytes { pipes.delegate?.transportReceived(far, $0) }
        }
        later {
            if $0.farEnds[near] != nil { $0.delegate?.transportSent(near, byteCount: bytes.count) }
        }
    }

    func flush() {}

    func close(_ near: ConnectionID) {
        guard let (pipes, far) = farEnds.removeValue(forKey: near) else { return }
        pipes.later {
            if $0.farEnds.removeValue(forKey: far) != nil { $0.delegate?.transportClosed(far) }
        }
    }

    func stop() {
        Pipes.listeners.withLock { $0[address] = nil }
        for near in farEnds.keys { close(near) }
        delegate = nil
    }
}

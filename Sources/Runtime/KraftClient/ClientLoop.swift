import KraftKeyspaces
import KraftLoop

/// The event loop that all `KraftClient`s of this process share. It runs their connections to nodes
/// (`NodeLink`) and their retry timers, and is never stopped.
///
/// `@unchecked Sendable`: the state is confined to the loop.
final class ClientLoop: EventLoopDelegate, @unchecked Sendable {
    static let shared: Result<ClientLoop, KraftError> = {
        do throws(LoopError) { return .success(try ClientLoop()) } catch {
            return .failure(KraftError(.unavailable, "no event loop: \(error)"))
        }
    }()

    let loop: EventLoop
    private(set) lazy var delays = Delays(loop)
    private var touched: [NodeLink] = []

    private init() throws(LoopError) {
        loop = try EventLoop()
        loop.delegate = self
        try loop.start()
    }

    /// Schedules a flush of the link at the end of this loop turn, so that the turn's requests go
    /// out together.
    func touch(_ link: NodeLink) { touched.append(link) }

    func loopTurnEnds() {
        while !touched.isEmpty {
            let links = touched
            touched.removeAll(keepingCapacity: true)
            for link in links { link.flush() }
        }
    }

    func loopTimerFired() {}
}

import KraftLoop

/// Moves the bytes of a `FormatProbe`, on a transport that lives only that long. Confined to the loop.
final class FormatProbing: TransportDelegate {
    private var probe: FormatProbe
    private let transport: any Transport
    private var timer: LoopTimer?
    private var whenDone: ((KraftError?) -> Void)?

    private init(_ probe: FormatProbe, transport: any Transport) {
        self.probe = probe
        self.transport = transport
    }

    /// Asks the node's peers, and returns why its older data folder must not be raised; nil if it may.
    static func refusal(of configuration: KraftConfiguration, on loop: EventLoop) async
        -> KraftError?
    {
        await withUnsafeContinuation { continuation in
            loop.execute {
                do throws(KraftError) {
                    var directory = try FileLogDirectory(
                        dataFolder: Folder(configuration.dataDirectory))
                    let probe = try FormatProbe(
                        configuration.engine, directory: &directory,
                        seed: .random(in: 0 ... .max), wire: configuration.wireFormat)
                    if probe.hasAllAnswers { return continuation.resume(returning: nil) }
                    try FormatProbing(probe, transport: configuration.transport()).start(
                        listen: configuration.listen, on: loop
                    ) { refusal in
                        continuation.resume(returning: refusal)
                    }
                } catch {
                    continuation.resume(returning: error)
                }
            }
        }
    }

    private func start(
        listen address: String, on loop: EventLoop, whenDone: @escaping (KraftError?) -> Void
    ) throws(KraftError) {
        _ = try transport.start(listen: address, loop: loop, delegate: self)
        self.whenDone = whenDone
        // The timer keeps this object alive until `finish`.
        timer = LoopTimer(loop, everyMilliseconds: FormatProbe.timeout.rawValue / 1_000_000) {
            self.finish()
        }
        for dial in probe.dials { transport.connect(dial.connection, to: dial.address) }
    }

    private func finish() {
        guard let whenDone = whenDone.take() else { return }
        timer.take()?.stop()
        transport.stop()
        whenDone(probe.refusal)
    }

    func transportAccepted() -> ConnectionID? { nil }

    func transportConnected(_ connection: ConnectionID) {
        transport.send(probe.greeting(on: connection), on: connection)
        transport.flush()
    }

    func transportReceived(_ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
        probe.received(bytes, on: connection)
        if probe.hasAllAnswers { finish() }
    }

    func transportSent(_ connection: ConnectionID, byteCount: Int) {}

    func transportClosed(_ connection: ConnectionID) {
        probe.closed(connection)
        if probe.hasAllAnswers { finish() }
    }
}

import KraftMultiRaft

@available(*, deprecated, renamed: "TransactionParticipant")
public typealias TransactionGuest = TransactionParticipant

extension HTTPFault {
    @available(*, deprecated, renamed: "ForwardTarget")
    public typealias Elsewhere = ForwardTarget

    @available(*, deprecated, renamed: "forwardTarget")
    public var elsewhere: ForwardTarget? {
        get { forwardTarget }
        set { forwardTarget = newValue }
    }
}

extension LoopRequest {
    @available(*, deprecated, renamed: "rejection(to:of:)")
    public func objection(to feature: String, of format: FormatVersion) -> KraftError? {
        rejection(to: feature, of: format)
    }
}

extension KraftService {
    @available(*, deprecated, renamed: "reasonNotReady()")
    public func obstacle() async -> String? { nil }

    public func reasonNotReady() async -> String? {
        await (EarlierService(service: self) as any EarlierReadiness).obstacle()
    }
}

/// Lets the default of `reasonNotReady()` call a service's deprecated method without a warning.
private protocol EarlierReadiness {
    func obstacle() async -> String?
}

private struct EarlierService<Service: KraftService>: EarlierReadiness {
    let service: Service

    @available(*, deprecated)
    func obstacle() async -> String? { await service.obstacle() }
}

extension PortSocket {
    @available(*, deprecated, renamed: "setUnauthenticated(_:)")
    public func setStranger(_ isStranger: Bool) { setUnauthenticated(isStranger) }
}

extension KraftServer {
    @available(*, deprecated, renamed: "forwarding(_:_:)")
    public func passingOn(
        _ request: ServerRequest, _ here: () async throws -> HTTPAnswer
    ) async throws(HTTPFault) -> HTTPAnswer {
        try await forwarding(request, here)
    }
}

// Wire formats that know nothing of `FrameBinding`.

extension WireFormat {
    @available(*, deprecated, message: "without the binding, replayed frames aren't recognized")
    public func seal(
        _ frame: UnsafeMutableRawBufferPointer, kind: FrameKind, binding: FrameBinding
    ) {
        seal(frame, kind: kind)
    }

    @available(*, deprecated, message: "without the binding, replayed frames aren't recognized")
    public func isSound(
        _ header: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer, binding: FrameBinding
    ) -> Bool {
        isSound(header, body: body)
    }

    // These two don't forward to the others, which would never end for a format with neither.

    @available(*, deprecated, message: "use seal(_:kind:binding:)")
    public func seal(_ frame: UnsafeMutableRawBufferPointer, kind: FrameKind) {
        preconditionFailure("\(Self.self) has no seal(_:kind:): use seal(_:kind:binding:)")
    }

    @available(*, deprecated, message: "use isSound(_:body:binding:)")
    public func isSound(_ header: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer) -> Bool {
        preconditionFailure("\(Self.self) has no isSound(_:body:): use isSound(_:body:binding:)")
    }
}

extension StandardWireFormat {
    @available(*, deprecated, message: "use seal(_:kind:binding:)")
    public func seal(_ frame: UnsafeMutableRawBufferPointer, kind: FrameKind) {
        seal(frame, kind: kind, binding: .opening)
    }

    @available(*, deprecated, message: "use isSound(_:body:binding:)")
    public func isSound(_ header: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer) -> Bool {
        isSound(header, body: body, binding: .opening)
    }
}

extension Engine {
    @available(*, deprecated, renamed: "blockingReason(of:)")
    public func hindrance(of slot: GroupSlot) -> String? { blockingReason(of: slot) }

    @available(*, deprecated, renamed: "reasonBlockingChange(of:)")
    public func hindranceToChange(of slot: GroupSlot) -> String? { reasonBlockingChange(of: slot) }
}

extension QuorumLoss {
    @available(*, deprecated, renamed: "blockingReason")
    public var obstacle: String? {
        get { blockingReason }
        set { blockingReason = newValue }
    }
}

extension LogReport {
    @available(*, deprecated, renamed: "bootCount")
    public var lives: UInt64 {
        get { bootCount }
        set { bootCount = newValue }
    }
}

@available(*, deprecated, renamed: "UnknownPeer")
public typealias Stranger = UnknownPeer

extension GroupStatus {
    /// Another name for `faultReason`.
    @available(*, deprecated, renamed: "faultReason")
    public var trouble: String? {
        get { faultReason }
        set { faultReason = newValue }
    }
}

extension PeerStatus {
    /// Another name for `unknownPeer`.
    @available(*, deprecated, renamed: "unknownPeer")
    public var stranger: UnknownPeer? {
        get { unknownPeer }
        set { unknownPeer = newValue }
    }
}

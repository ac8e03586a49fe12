@available(*, deprecated, renamed: "UnknownPeer")
public typealias Stranger = UnknownPeer

extension GroupStatus {
    @available(*, deprecated, renamed: "faultReason")
    public var trouble: String? {
        get { faultReason }
        set { faultReason = newValue }
    }
}

extension PeerStatus {
    @available(*, deprecated, renamed: "unknownPeer")
    public var stranger: UnknownPeer? {
        get { unknownPeer }
        set { unknownPeer = newValue }
    }
}

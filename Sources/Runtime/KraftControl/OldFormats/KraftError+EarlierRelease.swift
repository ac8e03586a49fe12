extension KraftError.Code {
    /// Nodes up to 0.8.0 threw this code while a peer used format 3. No call of this release throws it.
    public static let earlierRelease = KraftError.Code(rawValue: "earlier_release")
}

extension SessionTable {
    /// Whether the table has seen only entries of formats 2 and 3. It then keeps their encoding, and
    /// their rule for a new leader: each session gets its whole time to live again.
    var followsOldRules: Bool { brief == nil }
}

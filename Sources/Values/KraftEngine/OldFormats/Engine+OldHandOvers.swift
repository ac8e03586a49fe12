extension Engine {
    /// Takes in keys as format 3 does, whose `RangeOrder.absorb` has no `HandOverClocks`. The group takes
    /// the later clock, postpones nothing, and renews all sessions.
    mutating func absorbWithoutClocks(_ parcel: Parcel, _ slot: GroupSlot) -> PartExchange {
        groups[slot].clockAdvanced(to: parcel.time)
        if let sessions = parcel.sessions {
            self.sessions(of: slot).table.unite(with: sessions, at: groups[slot].time)
        }
        return .unpack(parcel.content)
    }
}

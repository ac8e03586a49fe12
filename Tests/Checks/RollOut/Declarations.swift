import Kraft

/// The upgrade step. A node of 0.8.0 refuses a keyspace that was created with components, so the
/// tenants, which come and go during the roll-out, are one partition each.
extension Wallets {
    static var partitionKey: PartitionKey {
        Owner.self == Tenant.self ? .wholeKeyspace : .components(1, separator: "/")
    }
}

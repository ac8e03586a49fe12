/// A workload whose instructions are counted per unit.
enum GuardCase: String, CaseIterable {
    /// Per entry: three cores, 16 entries per round.
    case core
    /// Per write, on all three nodes: 48 groups with 16 in flight, 16 bytes.
    case engine
    /// The same with 256 in flight.
    case engineDeep = "engine-48x256"
    /// The same with one in flight: each write has its group's turns to itself, as at moderate
    /// load.
    case engineAlone = "engine-48x1"
    /// The same with 1,024 groups.
    case engineManyGroups = "engine-1024x1"
    /// Per write: 8 groups with 16 in flight, 1 KiB.
    case engineLargeValues = "engine-1k"
    /// Per write: one group with 256 in flight, 128 bytes.
    case engineOneGroup = "engine-1x256"
    /// Per linearizable read on the leader: 48 groups with 16 in flight.
    case engineReads = "engine-reads"
    /// The same for lease reads.
    case engineLease = "engine-lease"
    /// Per entry: a frame with 16 of them, encoded and decoded.
    case codec
    /// Per entry: a log write with 16 records of 16 entries.
    case log
    /// Per command: whether a state machine can decode it, which a leader asks for each.
    case commandCheck = "command-check"
    /// Per look-up among 48 groups.
    case routerHash = "router-hash"
    case routerRing = "router-ring"
    case routerRange = "router-range"

    /// Does at least `count` units within `measured`, checks the result, and returns their number.
    func run(_ count: Int) throws(WrongResult) -> Int {
        switch self {
        case .core: return try CoreCase.run(count)
        case .engine:
            return try EngineCase(.init(groups: 48, inFlight: 16, payload: 16)).run(count)
        case .engineDeep:
            return try EngineCase(.init(groups: 48, inFlight: 256, payload: 16)).run(count)
        case .engineAlone:
            return try EngineCase(.init(groups: 48, inFlight: 1, payload: 16)).run(count)
        case .engineManyGroups:
            return try EngineCase(.init(groups: 1_024, inFlight: 1, payload: 16)).run(count)
        case .engineLargeValues:
            return try EngineCase(.init(groups: 8, inFlight: 16, payload: 1_024)).run(count)
        case .engineOneGroup:
            return try EngineCase(.init(groups: 1, inFlight: 256, payload: 128)).run(count)
        case .engineReads:
            return try EngineCase(.init(groups: 48, inFlight: 16, reads: .linearizable)).run(count)
        case .engineLease:
            return try EngineCase(.init(groups: 48, inFlight: 16, reads: .lease)).run(count)
        case .codec: return try CodecCase.run(count)
        case .log: return try LogCase.run(count)
        case .commandCheck: return try CheckCase.run(count)
        case .routerHash: return try RouterCase.run(.hash, count)
        case .routerRing: return try RouterCase.run(.consistentHash, count)
        case .routerRange: return try RouterCase.run(.range, count)
        }
    }
}

/// The case didn't do the work that is to be counted.
struct WrongResult: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}

/// Everything between the calls of these two functions is counted. Callgrind finds them by name
/// (`--dump-before`).
@inline(never)
func measured(_ work: () -> Void) { work() }

@inline(never)
func afterwards(_ work: () -> Void) { work() }

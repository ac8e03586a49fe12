/// Decides which commands of one type of machine get a trial on an adapter, and remembers the kinds that have
/// failed one. A *kind* is a case of the command's enum, or else all commands. Loop-confined.
final class TrialSchedule {
    /// How much a command needs a trial. A list of commands has the greatest need of any.
    enum Need: Comparable {
        case none
        /// It gets one if the adapter has no other proposals in the group.
        case ifQuiet
        /// It is the first of its kind, and waits until those proposals have ended.
        case first
        case refused(reason: String)
    }

    private struct Kind {
        let signature: UInt64
        var trialCount: Int = 0
        var refusal: String?
    }

    /// How many commands of each kind are tried.
    static let earlyCount: Int = 16
    /// After those, one in this many commands is tried.
    static let sampleInterval: Int = 1_000
    /// A trial that takes this long is the last early one of its kinds.
    private static let slowTrial: Nanoseconds = .milliseconds(100)
    /// Further kinds count as the last one.
    private static let kindLimit: Int = 256

    private let isEnum: Bool
    // Exclusivity is unchecked, because accesses can't overlap and each command makes some.
    @exclusivity(unchecked) private var kinds: [Kind] = []
    @exclusivity(unchecked) private var countUntilSample: Int = TrialSchedule.sampleInterval
    /// Keeps samples to a hundredth of the time.
    private var nextSample: Instant = .zero

    init(isEnum: Bool) { self.isEnum = isEnum }

    func need(of command: UnsafeRawBufferPointer) -> Need {
        let index: Int = index(of: command)
        if let reason = kinds[index].refusal { return .refused(reason: reason) }
        let count: Int = kinds[index].trialCount
        return count >= Self.earlyCount ? .none : count == 0 ? .first : .ifQuiet
    }

    /// Counts a call, and returns whether it is time for a sample. That stays so until a trial begins.
    func wantsSample(now: @autoclosure () -> Instant) -> Bool {
        guard countUntilSample <= 1 else {
            countUntilSample -= 1
            return false
        }
        return now() >= nextSample
    }

    /// Counts a trial, even if it should turn out impossible. Otherwise each command would wait for one.
    func begin(_ commands: [[UInt8]]) {
        countUntilSample = Self.sampleInterval
        for index in indexes(of: commands) { kinds[index].trialCount += 1 }
    }

    func end(_ commands: [[UInt8]], after time: Nanoseconds, now: Instant) {
        nextSample = now + Nanoseconds(100 * time.rawValue)
        guard time >= Self.slowTrial else { return }
        for index in indexes(of: commands) { kinds[index].trialCount = Self.earlyCount }
    }

    /// Refuses all commands of this one's kind, because a further trial could pass by chance.
    func refuse(kindOf command: [UInt8], because reason: String) {
        kinds[command.withUnsafeBytes(index(of:))].refusal = reason
    }

    /// Ascending, each once.
    private func indexes(of commands: [[UInt8]]) -> [Int] {
        Set(commands.map { $0.withUnsafeBytes(index(of:)) }).sorted()
    }

    private func index(of command: UnsafeRawBufferPointer) -> Int {
        let signature: UInt64 = isEnum ? Self.signature(ofCase: command) : 0
        for index in kinds.indices where kinds[index].signature == signature { return index }
        if kinds.count < Self.kindLimit { kinds.append(Kind(signature: signature)) }
        return kinds.count - 1
    }

    /// Tells the cases of an enum apart without decoding it. A `Codable` case is a struct with one field that
    /// has the case's name: see docs/value-format.md. Any other encoding usually begins with the case's number.
    private static func signature(ofCase command: UnsafeRawBufferPointer) -> UInt64 {
        guard command.count > 2, command[0] == 0xBF, command[1] & 0xE0 == 0x60 else {
            return UInt64(command.first ?? 0)
        }
        // A name of 24 bytes or more has its length in a further byte.
        let length = Int(command[1] & 0x1F)
        let end: Int = min(command.count, length < 24 ? 2 + length : 3 + Int(command[2]))
        return StableHash.xxh3(UnsafeRawBufferPointer(rebasing: command[..<end]), seed: 0)
    }
}

import Kraft

/// Which features are on, and for how many users. Every node holds a copy and applies the same
/// commands in the same order.
public struct Flags: RecordStateMachine {
    public struct Flag: Codable, BinaryCodable, Hashable {
        /// The percentage of users, from 0 to 100.
        public var percent: Int
        /// Increases with each change.
        public var version: Int

        /// Whether the feature is on for a user. The answer stays the same as long as `percent` does.
        public func isOn(for user: String) -> Bool {
            let place = Array(user.utf8).withUnsafeBytes { keyHash($0) }
            return Int(place % 100) < percent
        }
    }

    public enum Command: Codable, BinaryCodable {
        /// - `version`: the one that the caller knows; 0 for a new flag, nil for any version.
        case set(name: String, percent: Int, version: Int?)
        case remove(name: String)
    }

    public enum Reply: Codable, BinaryCodable, Hashable {
        /// The flag after the change; nil if there is none.
        case done(Flag?)
        /// Somebody else has changed the flag, so this change was not made.
        case changed(Flag?)
    }

    public var records: Records<Flag> = Records()

    public init() {}

    public static func key(of command: Command) -> String {
        switch command {
        case .set(let name, _, _), .remove(let name): name
        }
    }

    public mutating func apply(_ command: Command, at context: ApplyContext) -> Reply {
        switch command {
        case .set(let name, let percent, let version):
            let old = records[name]
            guard version == nil || version == old?.version ?? 0 else { return .changed(old) }
            // The index is never reused, not even for a flag that is removed and created again.
            records[name] = Flag(percent: percent, version: Int(context.index.rawValue))
            return .done(records[name])
        case .remove(let name):
            records[name] = nil
            return .done(nil)
        }
    }

    public func answer(_ name: String) -> Flag? { records[name] }
}

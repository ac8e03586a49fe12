import Foundation
import KraftBase

/// As a service would have.
enum FlagCommand: Codable, BinaryCodable, Hashable {
    case set(name: String, percent: Int)
    case remove(name: String)
    case rename(String, to: String?)
    case clear
}

struct Everything: Codable, BinaryCodable, Hashable {
    enum Colour: String, Codable, BinaryCodable { case red, green }
    struct Point: Codable, Hashable { var x = -1, y = 2 }

    var isOn = true
    var small: Int8 = -128
    var wide = UInt64.max
    var least = Int64.min
    var huge = UInt128.max
    var negative = Int128.min
    var half = 0.5
    var single: Float = -1.5
    var text = "Grüße 👋"
    var bytes: [UInt8] = [0, 24, 255]
    var numbers = [1, -1, 1000, -70_000, 1 << 40]
    var missing: Int?
    var maybe: [Int?] = [1, nil]
    var nested: [[Point]] = [[Point()], [], [Point(x: 3), Point(y: 4)]]
    var colour = Colour.green
    var byName = ["b": Point(), "a": Point(x: 9)]
    var byNumber = [2: "two", -1: "minus one"]
    var byPoint = [Point(): [1.5], Point(x: 0): []]
    var tags: Set = ["x", "y", "z"]
    var commands = [FlagCommand.set(name: "n", percent: 1), .clear, .rename("a", to: nil)]
    var nothing = Nothing()

    struct Nothing: Codable, Hashable {}
}

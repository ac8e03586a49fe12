import KraftControl
import KraftTestKit

/// What a record means, whichever type stores it.
struct RecordContent: Codable, BinaryCodable, Equatable {
    struct Guest: Codable, BinaryCodable, Equatable { var name: String, seat: Int? }

    enum Figure: Codable, BinaryCodable, Equatable {
        case point
        case grid([[Int]])
        indirect case labelled(String?, Figure)
    }

    var number: Int = 0
    var guests: [Guest] = []
    var note: String?
    var tags: Set<String> = []
    var scores: [String: Int] = [:]
    var figure: Figure?

    /// - Parameter isRich: Whether it may have a figure, and several tags and scores.
    static func drawn(isRich: Bool, _ random: inout SeededRandom) -> RecordContent {
        var content = RecordContent(number: random.below(100))
        content.guests = (0..<random.below(4)).map {
            Guest(name: "g\($0)", seat: random.pick(nil, $0))
        }
        let sizeBytes: Int =
            random.chance(4) ? 100_000 : random.pick(0, 0, 0, 1, 20, 200, 700, 3_000)
        if sizeBytes > 0 { content.note = String(repeating: "x", count: sizeBytes) }
        for _ in 0..<random.below(isRich ? 9 : 2) { content.tags.insert("t\(random.below(200))") }
        guard isRich else { return content }
        for score in 0..<random.below(5) { content.scores["s\(random.below(200))"] = score }
        let grid: Figure = .grid((0..<random.below(4)).map { [random.below(9), $0] })
        content.figure = random.pick(.point, grid, .labelled(nil, grid), .labelled("a", .point))
        return content
    }

    /// Short, and the same in each process.
    var summary: String {
        "\(number) \(guests.map(\.name)) \(tags.sorted()) \(scores.sorted(by: <)) "
            + "\(figure.map { "\($0)" } ?? "-") and a note of \(note?.utf8.count ?? 0) bytes"
    }
}

/// The command of a `ValueMachine`.
struct ValueWrite: Codable, BinaryCodable {
    enum Operation: Codable {
        case put(RecordContent)
        case delete
        /// Adds to the number, and inserts a guest.
        case update(Int, RecordContent.Guest, isFirst: Bool)
    }

    enum Mistake: CaseIterable { case otherNumber, otherOrder, droppedWrite }

    var key: String
    var operation: Operation
    /// Whether a mistaken program gets this write wrong.
    var showsMistake: Bool = false

    var isBlind: Bool { if case .update = operation { false } else { true } }

    /// What a program with this mistake does; nil if it does nothing.
    func operation(with mistake: Mistake?) -> Operation? {
        switch (showsMistake ? mistake : nil, operation) {
        case (.droppedWrite, _): return nil
        case (nil, _), (_, .delete): return operation
        case (_, .put(var content)):
            if mistake == .otherNumber { content.number += 1 } else { content.guests.reverse() }
            return .put(content)
        case (_, .update(let amount, let guest, _)):
            return .update(
                amount + (mistake == .otherNumber ? 1 : 0), guest, isFirst: mistake == .otherOrder)
        }
    }
}

extension ValueWrite.Operation {
    func applied(to earlier: RecordContent?) -> RecordContent? {
        switch self {
        case .put(let content): return content
        case .delete: return nil
        case .update(let amount, let guest, let isFirst):
            var content = earlier ?? RecordContent()
            content.number += amount
            content.guests.insert(guest, at: isFirst ? 0 : content.guests.count)
            return content
        }
    }
}

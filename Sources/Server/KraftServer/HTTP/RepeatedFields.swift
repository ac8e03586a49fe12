import Foundation

/// Finds a field that stands twice in an object of a JSON document. Foundation's decoder keeps one
/// of them and drops the other silently.
enum RepeatedFields {
    /// An object or a list that has begun.
    private struct Level {
        var isObject: Bool
        var names: Set<String> = []
        /// The field whose value is being read; nil while its name is awaited.
        var name: String?
        /// The place in a list.
        var place = 0
    }

    /// The path of the first such field, like `writes[0].put.key`; nil if there is none.
    ///
    /// - `body`: a document in UTF-8 that the decoder has accepted.
    static func first(in body: [UInt8]) -> String? {
        var levels: [Level] = []
        var position = 0
        while position < body.count {
            let (start, top) = (position, levels.count - 1)
            position += 1
            switch body[start] {
            case UInt8(ascii: "{"): levels.append(Level(isObject: true))
            case UInt8(ascii: "["): levels.append(Level(isObject: false))
            case UInt8(ascii: "}"), UInt8(ascii: "]"): _ = levels.popLast()
            case UInt8(ascii: ",") where top >= 0:
                levels[top].name = nil
                levels[top].place += 1
            case UInt8(ascii: "\""):
                position = endOfText(in: body, from: position)
                guard top >= 0, levels[top].isObject, levels[top].name == nil else { continue }
                let name = text(body[start..<position])
                levels[top].name = name
                guard levels[top].names.insert(name).inserted else { return path(levels) }
            default: break
            }
        }
        return nil
    }

    /// The position behind the closing quote.
    private static func endOfText(in body: [UInt8], from start: Int) -> Int {
        var position = start
        while position < body.count, body[position] != UInt8(ascii: "\"") {
            position += body[position] == UInt8(ascii: "\\") ? 2 : 1
        }
        return min(body.count, position + 1)
    }

    /// Leaves escapes to the decoder, so that the two agree on which names are equal.
    private static func text(_ quoted: ArraySlice<UInt8>) -> String {
        if quoted.contains(UInt8(ascii: "\\")),
            let text = try? JSONDecoder().decode(String.self, from: Data(quoted))
        {
            return text
        }
        return String(decoding: quoted.dropFirst().dropLast(), as: UTF8.self)
    }

    private static func path(_ levels: [Level]) -> String {
        let steps = levels.map { $0.isObject ? ".\(($0.name ?? "").prefix(40))" : "[\($0.place)]" }
        return String(steps.joined().trimmingPrefix(".").suffix(200))
    }
}

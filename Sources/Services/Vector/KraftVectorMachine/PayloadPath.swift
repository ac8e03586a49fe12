import KraftBase
import KraftBodies

/// A path to values in a point's JSON payload, in Qdrant's syntax: `address.city`, `stops[].name`,
/// `stops[0]`, `"a.b"`. Filters, field indexes and payload edits of the vector service name their
/// fields this way.
package struct PayloadPath: Hashable, Sendable {
    enum Step: Hashable {
        case field(String)
        /// An array's item at this index, or all of its items for nil.
        case item(Int?)
    }

    private static let stepLimit = 32

    private(set) var steps: [Step] = []

    package init(_ text: String) throws(KraftError) {
        let invalid = KraftError(
            .badRequest, "\(JSON.string(text.excerpt(60)).text) isn't a path in a payload")
        guard text.utf8.count <= 1_024 else { throw invalid }
        var rest = text.utf8[...]
        func skip(_ byte: Unicode.Scalar) -> Bool {
            rest.first == UInt8(ascii: byte) && rest.popFirst() != nil
        }
        func take(upTo ends: String) -> String {
            let part = rest.prefix { !ends.utf8.contains($0) }
            rest = rest[part.endIndex...]
            return String(decoding: part, as: UTF8.self)
        }
        repeat {
            let isQuoted = skip("\"")
            let name = take(upTo: isQuoted ? "\"" : ".[]\"")
            guard isQuoted ? skip("\"") : !name.isEmpty else { throw invalid }
            steps.append(.field(name))
            while skip("[") {
                let digits = take(upTo: "]")
                guard skip("]"), digits.isEmpty || Int(digits) ?? -1 >= 0 else { throw invalid }
                steps.append(.item(Int(digits)))
            }
        } while skip(".")
        guard rest.isEmpty, steps.count <= PayloadPath.stepLimit else { throw invalid }
    }

    /// Whether the path has a `[]`, so that it may lead to many values.
    package var hasWildcard: Bool { steps.contains(.item(nil)) }

    /// Whether the path ends with an index, such as `[0]`.
    package var endsWithIndex: Bool { if case .item(.some)? = steps.last { true } else { false } }

    func values(in payload: JSON) -> [JSON] {
        steps.reduce([payload]) { found, step in
            found.flatMap { value -> [JSON] in
                switch (step, value) {
                case (.field(let name), _): value[name].map { [$0] } ?? []
                case (.item(let index?), .array(let items)):
                    items.indices.contains(index) ? [items[index]] : []
                case (.item(nil), .array(let items)): items
                default: []
                }
            }
        }
    }

    /// Whether the path leads to nothing but nulls and empty arrays.
    func isEmpty(in payload: JSON) -> Bool {
        values(in: payload).allSatisfy { $0 == .null || $0 == [] }
    }

    /// The values at this path, with each array replaced by its items.
    func flatValues(in payload: JSON) -> [JSON] {
        values(in: payload).flatMap { if case .array(let items) = $0 { items } else { [$0] } }
    }
}

extension StoredPoint {
    /// The point's payload. Each read parses it again.
    package var json: JSON {
        get { payload.isEmpty ? [:] : (try? JSON(parsing: payload)) ?? [:] }
        set { payload = newValue == [:] ? [] : Array(newValue.text.utf8) }
    }
}

extension JSON {
    private typealias Steps = ArraySlice<PayloadPath.Step>

    /// Only the values at `paths` if `keeps` is true, and otherwise everything but those values.
    package func selecting(_ paths: [PayloadPath], keeps: Bool) -> JSON {
        selecting(paths.map { $0.steps[...] }, keeps)
    }

    private func selecting(_ paths: [Steps], _ keeps: Bool) -> JSON {
        func part(_ value: JSON, at steps: PayloadPath.Step...) -> JSON? {
            let rests = paths.filter { $0.first.map(steps.contains) == true }.map { $0.dropFirst() }
            guard !rests.isEmpty else { return keeps ? nil : value }
            return rests.contains(where: \.isEmpty)
                ? (keeps ? value : nil) : value.selecting(rests, keeps)
        }
        switch self {
        case .object(let members):
            return .object(
                members.compactMap { old in
                    part(old.value, at: .field(old.name)).map { Member(name: old.name, value: $0) }
                })
        case .array(let items):
            return .array(items.enumerated().compactMap { part($1, at: .item(nil), .item($0)) })
        default: return self
        }
    }

    /// A copy with `fields` set in the object at `path`, which is created if it is missing. A null
    /// value removes its field.
    package func merging(_ fields: [Member], at path: PayloadPath?) -> JSON {
        merging(fields, (path?.steps ?? [])[...])
    }

    private func merging(_ fields: [Member], _ steps: Steps) -> JSON {
        var members: [Member] = if case .object(let members) = self { members } else { [] }
        switch steps.first {
        case .item(let wanted)?:
            guard case .array(let items) = self else { return [] }
            return .array(
                items.enumerated().map { $0 == wanted ? $1.merging(fields, steps.dropFirst()) : $1 }
            )
        case .field(let name)?:
            return merging(
                [Member(name: name, value: (self[name] ?? [:]).merging(fields, steps.dropFirst()))],
                [])
        case nil:
            let replaced = Set(fields.map(\.name))
            members.removeAll { replaced.contains($0.name) }
            return .object(members + fields.filter { $0.value != .null })
        }
    }
}

import KraftBase
import KraftBodies

/// A parsed condition on a point's id and JSON payload, which selects the points of a vector
/// request. Shards test points with `matches`. `narrowed` finds the ids or shards
/// that need testing at all.
package indirect enum Filter: Sendable {
    /// A value that can be matched.
    package enum Term: Hashable, Sendable {
        case text([UInt8])
        case integer(Int64)
        case flag(Bool)
        /// One word of a text, in lower case.
        case word(String)

        init?(_ json: JSON) {
            switch json {
            case .string(let text): self = .text(Array(text.utf8))
            case .integer(let number): self = .integer(number)
            case .bool(let flag): self = .flag(flag)
            default: return nil
            }
        }

        /// The term by which an index of this kind knows a value; nil for a value of another type.
        init?(_ json: JSON, as spelling: Spelling) {
            if spelling == .integer, case .number(let number) = json,
                let whole = Int64(exactly: number)
            {
                self = .integer(whole)
            } else if let term = Term(json)?.spelled(as: spelling) {
                self = term
            } else {
                return nil
            }
        }

        fileprivate func spelled(as spelling: Spelling) -> Term? {
            switch self {
            case .integer where spelling == .integer: return self
            case .text where spelling == .keyword: return self
            case .text(let bytes) where spelling == .uuid:
                guard let id = PointID(uuid: String(decoding: bytes, as: UTF8.self)) else {
                    return nil
                }
                return .text(Array(id.description.utf8))
            default: return nil
            }
        }

        static func words(of json: JSON) -> Set<Term> {
            guard case .string(let text) = json else { return [] }
            var words: Set<Term> = []
            var rest: Substring = text[...]
            while let start = rest.firstIndex(where: { $0.isLetter || $0.isNumber }) {
                let word: Substring = rest[start...].prefix { $0.isLetter || $0.isNumber }
                words.insert(.word(word.lowercased()))
                rest = rest[word.endIndex...]
            }
            return words
        }
    }

    /// The kinds of index under which a match sees only the values of one type, in all their spellings:
    /// a UUID in any case and without dashes, or 1 as 1.0.
    package enum Spelling: String, Sendable { case keyword, uuid, integer }

    /// At least this number of the filters must match.
    case atLeast(Int, [Filter])
    case not(Filter)
    case id(Set<PointID>)
    /// A value at the path is one of the terms.
    case oneOf(PayloadPath, Set<Term>)
    /// A value at the path is neither null nor one of the terms.
    case noneOf(PayloadPath, Set<Term>)
    /// A text at the path has all these words.
    case words(PayloadPath, Set<Term>)
    case range(PayloadPath, NumberRange)
    case dates(PayloadPath, DateRange)
    /// Like `range`, among the values of an index's type.
    case indexedRange(PayloadPath, NumberRange, RangeKind)
    /// Like `oneOf` or `noneOf`, among the values of an index's type.
    case spelled(PayloadPath, Set<Term>, Spelling, isExcept: Bool)
    /// The texts at the path together have all these words.
    case tokens(PayloadPath, Set<Term>)
    case isEmpty(PayloadPath)
    case isNull(PayloadPath)

    /// Whether a point matches. Its payload is parsed only if a condition needs it, and only once.
    func matches(_ key: [UInt8], _ point: StoredPoint) -> Bool {
        var parsed: JSON?
        return matches(key) {
            if parsed == nil { parsed = point.json }
            return parsed ?? [:]
        }
    }

    private func matches(_ key: [UInt8], _ payload: () -> JSON) -> Bool {
        switch self {
        case .atLeast(var missing, let parts):
            for (index, part) in parts.enumerated()
            where missing > 0 && missing <= parts.count - index {
                if part.matches(key, payload) { missing -= 1 }
            }
            return missing <= 0
        case .not(let part): return !part.matches(key, payload)
        case .id(let ids): return ids.contains(PointID(key: key))
        case .oneOf(let path, let terms):
            return path.flatValues(in: payload()).contains { Term($0).map(terms.contains) ?? false }
        case .noneOf(let path, let terms):
            return path.flatValues(in: payload()).contains {
                $0 != .null && Term($0).map(terms.contains) != true
            }
        case .words(let path, let words):
            return !words.isEmpty
                && path.flatValues(in: payload()).contains {
                    words.isSubset(of: Term.words(of: $0))
                }
        case .range(let path, let range):
            return path.flatValues(in: payload()).contains {
                ExactNumber($0).map(range.contains) ?? false
            }
        case .dates(let path, let range):
            return path.flatValues(in: payload()).contains {
                $0.timeSince1970.map(range.contains) ?? false
            }
        case .indexedRange(let path, let range, let kind):
            return path.flatValues(in: payload()).contains {
                kind.number(of: $0).map(range.contains) ?? false
            }
        case .spelled(let path, let terms, let spelling, let isExcept):
            return path.flatValues(in: payload()).contains {
                guard let term = Term($0, as: spelling) else { return false }
                return terms.contains(term) != isExcept
            }
        case .tokens(let path, let words):
            return !words.isEmpty
                && words.isSubset(of: path.flatValues(in: payload()).flatMap(Term.words))
        case .isEmpty(let path): return path.isEmpty(in: payload())
        case .isNull(let path): return path.flatValues(in: payload()).contains(.null)
        }
    }

    /// The filter as Qdrant reads it for fields with these indexes, some kinds of which change its matches.
    package func using(_ fields: [IndexedField]) -> Filter {
        fields.isEmpty ? self : using(byPath: fields.byPath)
    }

    private func using(byPath fields: [PayloadPath: IndexedField]) -> Filter {
        func spelled(_ path: PayloadPath, _ terms: Set<Term>, isExcept: Bool) -> Filter {
            guard let spelling = fields[path]?.spelling, isExcept || spelling != .keyword else {
                return self
            }
            // An index serves only a list of its own type. Qdrant takes an empty list for one of texts.
            let known: [Term] = terms.compactMap { $0.spelled(as: spelling) }
            guard known.count == terms.count, !terms.isEmpty || spelling != .integer else {
                return self
            }
            return .spelled(path, Set(known), spelling, isExcept: isExcept)
        }
        func indexed(_ path: PayloadPath, _ range: NumberRange) -> Filter {
            guard let kind = fields[path]?.rangeKind else { return self }
            return .indexedRange(path, kind == .float ? range : range.exact, kind)
        }
        switch self {
        case .atLeast(let count, let parts):
            return .atLeast(count, parts.map { $0.using(byPath: fields) })
        case .not(let part): return .not(part.using(byPath: fields))
        case .oneOf(let path, let terms): return spelled(path, terms, isExcept: false)
        case .noneOf(let path, let terms): return spelled(path, terms, isExcept: true)
        case .range(let path, let range): return indexed(path, range)
        case .dates(let path, let range): return indexed(path, range.microseconds)
        case .words(let path, let words):
            guard let field = fields[path], field.type == "text" else { return self }
            let counted: Set<Term> = words.filter {
                guard case .word(let word) = $0, case let length = word.unicodeScalars.count else {
                    return false
                }
                return length >= field.shortestWord ?? 0 && length <= field.longestWord ?? .max
            }
            return .tokens(path, counted)
        default: return self
        }
    }

    /// Narrows a search to candidates, such as ids or shards. Every matching point has at least one
    /// of the returned items, which may repeat. Returns nil if the filter can't be narrowed.
    ///
    /// - `leaf`: returns the same for a single condition.
    package func narrowed<Item>(by leaf: (Filter) -> [Item]?) -> [Item]? {
        guard case .atLeast(let count, let parts) = self else { return leaf(self) }
        let found = parts.compactMap { $0.narrowed(by: leaf) }
        // If all parts must match, the shortest list will do. Otherwise each part needs a list.
        if count >= parts.count { return found.min { $0.count < $1.count } }
        return count > 0 && found.count == parts.count ? Array(found.joined()) : nil
    }

    /// A set that contains the id of every match. Nil if the filter doesn't restrict the ids.
    package var ids: Set<PointID>? {
        narrowed { if case .id(let ids) = $0 { Array(ids) } else { nil } }.map(Set.init)
    }
}

extension JSON {
    var double: Double? {
        switch self {
        case .integer(let number): Double(number)
        case .unsigned(let number): Double(number)
        case .number(let number): number
        default: nil
        }
    }
}

extension PointID {
    /// Parses an id. `path` names the field in an error message.
    package init(_ json: JSON, at path: @autoclosure () -> String) throws(KraftError) {
        switch json {
        case .integer(let number) where number >= 0: self.init(UInt64(number))
        case .unsigned(let number): self.init(number)
        default:
            guard case .string(let text) = json, let id = PointID(uuid: text) else {
                throw KraftError(
                    .badRequest,
                    "\(path()): \(json.excerpt(60)) is neither an unsigned integer nor a UUID")
            }
            self = id
        }
    }

    package var json: JSON { number.map(JSON.unsigned) ?? .string(description) }
}

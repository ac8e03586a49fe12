import KraftMachines
import KraftRouting
import RaftCore

// The building blocks from which the directory's records, commands and reports are encoded. Most of
// their numbers are small, so a "compact" number is a varint (LEB128): seven bits in each byte, the
// lowest first, and the highest bit says that another byte follows. Strings and lists begin with a
// compact count.

extension ByteWriter {
    mutating func write(compact number: UInt64) {
        var rest = number
        while rest >= 0x80 {
            write(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        write(UInt8(rest))
    }

    mutating func write(compact number: Int) { write(compact: UInt64(clamping: number)) }
    mutating func write(flag: Bool) { write(UInt8(flag ? 1 : 0)) }

    mutating func write(compact bytes: [UInt8]) {
        write(compact: bytes.count)
        write(raw: bytes)
    }

    mutating func write(compact text: String) { write(compact: Array(text.utf8)) }
    mutating func write(_ name: GroupName) { write(compact: name.string) }
    mutating func write(_ epoch: Epoch) { write(compact: epoch.rawValue) }
    mutating func write(_ node: NodeID) { write(compact: UInt64(node.rawValue)) }
    mutating func write(_ nodes: [NodeID]) { write(list: nodes) { $0.write($1) } }
    mutating func write(_ id: GroupID) { write(id.rawValue) }

    mutating func write<Value>(
        optional value: Value?, _ body: (inout ByteWriter, Value) -> Void
    ) {
        write(flag: value != nil)
        if let value { body(&self, value) }
    }

    mutating func write<Element>(
        list: [Element], _ body: (inout ByteWriter, Element) -> Void
    ) {
        write(compact: list.count)
        for element in list { body(&self, element) }
    }

    mutating func write(_ part: KeyPart) {
        switch part.placement {
        case .key: write(UInt8(0))
        case .hash: write(UInt8(1))
        case .slots(let count):
            write(UInt8(2))
            write(compact: count)
        }
        write(list: part.borders) { $0.write(compact: $1) }
    }
}

/// Decodes the directory's values. Each value has exactly one encoding, and any other bytes throw.
extension ByteReader {
    typealias Fault = Malformed

    mutating func readCompact() throws(Fault) -> UInt64 {
        var (number, shift): (UInt64, UInt64) = (0, 0)
        while true {
            let byte = try read(UInt8.self)
            // Numbers stay below 2^62, so that adding to them can't overflow.
            guard shift < 63 else { throw Fault() }
            number |= UInt64(byte & 0x7F) << shift
            shift += 7
            if byte < 0x80 {
                // A zero as the last of several bytes would be a second encoding of the number.
                guard byte > 0 || shift == 7, number < 1 << 62 else { throw Fault() }
                return number
            }
        }
    }

    mutating func readCompact(upTo limit: Int) throws(Fault) -> Int {
        let number = try readCompact()
        guard number <= UInt64(limit) else { throw Fault() }
        return Int(number)
    }

    mutating func readBit() throws(Fault) -> Bool {
        let flag = try read(UInt8.self)
        guard flag <= 1 else { throw Fault() }
        return flag == 1
    }

    mutating func readBytes(upTo limit: Int) throws(Fault) -> [UInt8] {
        Array(try read(count: try readCompact(upTo: limit)))
    }

    mutating func readText(upTo limit: Int) throws(Fault) -> String {
        let bytes = try read(count: try readCompact(upTo: limit))
        guard let text = String(validating: bytes, as: UTF8.self) else { throw Fault() }
        return text
    }

    mutating func readName() throws(Fault) -> GroupName {
        guard let name = GroupName(try readText(upTo: GroupName.lengthLimit)) else { throw Fault() }
        return name
    }

    /// Reads a partition key that is declared.
    mutating func readDeclaration() throws(Fault) -> PartitionKey {
        guard let declared = PartitionKey(code: try readCompact()) else { throw Fault() }
        return declared
    }

    mutating func readEpoch() throws(Fault) -> Epoch { Epoch(try readCompact()) }
    mutating func readGroupID() throws(Fault) -> GroupID { GroupID(try read(UInt64.self)) }

    mutating func readNode() throws(Fault) -> NodeID {
        let node = NodeID(UInt32(try readCompact(upTo: Int(UInt32.max))))
        guard !node.isNone else { throw Fault() }
        return node
    }

    /// Reads a list of nodes that is no longer than a group's list of members may be.
    mutating func readNodes() throws(Fault) -> [NodeID] {
        try readList(upTo: Membership.memberLimit) { reader throws(Fault) in try reader.readNode() }
    }

    mutating func readOptional<Value>(
        _ body: (inout ByteReader) throws(Fault) -> Value
    ) throws(Fault) -> Value? {
        try readBit() ? body(&self) : nil
    }

    /// Reads a list. Each element takes at least one byte, so a count above the remaining bytes is
    /// refused before anything is allocated.
    mutating func readList<Element>(
        upTo limit: Int = .max, _ body: (inout ByteReader) throws(Fault) -> Element
    ) throws(Fault) -> [Element] {
        let count = try readCompact(upTo: min(limit, remaining))
        var list: [Element] = []
        // Tables keep thousands of short lists. A damaged count must not reserve much.
        list.reserveCapacity(min(count, 64))
        for _ in 0..<count { list.append(try body(&self)) }
        return list
    }

    mutating func readPart() throws(Fault) -> KeyPart {
        let placement: KeyPart.Placement
        switch try read(UInt8.self) {
        case 0: placement = .key
        case 1: placement = .hash
        case 2: placement = .slots(try readCompact())
        default: throw Fault()
        }
        let borders = try readList { reader throws(Fault) in
            try reader.readBytes(upTo: RoutingLimits.borderBytes)
        }
        guard let part = KeyPart(placement, borders: borders) else { throw Fault() }
        return part
    }
}

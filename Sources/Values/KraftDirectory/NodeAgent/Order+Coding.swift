import KraftMachines
import KraftRouting
import RaftCore

/// The wire encoding of an order: one instruction, such as a split or a leader transfer, that the
/// cluster's scheduler sends to a node that has the group. An order is written as a byte for its
/// kind, the group's name, and then the other values of its case.
extension Action.Order: BinaryCodable {
    private enum Kind: UInt8 {
        case change = 1
        case transfer, split, merge, move, remove, own, carve
    }

    package func encode(into writer: inout ByteWriter) {
        func begin(_ kind: Kind) {
            writer.write(kind.rawValue)
            writer.write(group)
        }
        switch self {
        case .change(_, let change):
            begin(.change)
            writer.write(change.add.map(\.node))
            for addition in change.add { writer.write(addition.kind.rawValue) }
            writer.write(change.remove)
        case .transfer(_, let from, let to):
            begin(.transfer)
            writer.write(from)
            writer.write(to)
        case .split(_, let position, let child):
            begin(.split)
            writer.write(optional: position) { $0.write(compact: $1) }
            writer.write(optional: child) { $0.write($1) }
        case .merge(_, let receiver):
            begin(.merge)
            writer.write(receiver)
        case .move(let part, _, let other), .carve(let part, _, let other):
            if case .move = self { begin(.move) } else { begin(.carve) }
            writer.write(part)
            writer.write(other)
        case .remove(_, let id):
            begin(.remove)
            writer.write(id)
        case .own(_, let part, let least):
            begin(.own)
            writer.write(part)
            writer.write(least)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let kind = Kind(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        let group = try reader.readName()
        switch kind {
        case .change:
            var add: [MembershipChange.Addition] = []
            for node in try reader.readNodes() {
                guard let kind = MemberKind(rawValue: try reader.read()) else {
                    throw ByteReader.Malformed()
                }
                add.append(.init(node, kind))
            }
            self = .change(group, MembershipChange(add: add, remove: try reader.readNodes()))
        case .transfer:
            self = .transfer(group, from: try reader.readNode(), to: try reader.readNode())
        case .split:
            let position =
                try reader.readBit() ? reader.readBytes(upTo: RoutingLimits.borderBytes) : nil
            self = .split(group, at: position, into: try reader.readBit() ? reader.readName() : nil)
        case .merge: self = .merge(group, into: try reader.readName())
        case .move: self = .move(try reader.readPart(), from: group, to: try reader.readName())
        case .carve: self = .carve(try reader.readPart(), from: group, into: try reader.readName())
        case .remove: self = .remove(group, try reader.readGroupID())
        case .own: self = .own(group, try reader.readPart(), atLeast: try reader.readEpoch())
        }
    }
}

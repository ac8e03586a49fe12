import KraftMultiRaft

/// Formats the tables that `kraft-node`'s commands print. Each column is as wide as its widest
/// cell, and numbers are right-aligned. Control characters in a cell are escaped.
struct TextTable {
    private var rows: [[String]]

    init(_ header: String...) { rows = [header] }

    mutating func add(_ cells: String...) {
        precondition(cells.count == rows[0].count, "a row must have the header's columns")
        rows.append(cells.map(\.visible))
    }

    var lines: [String] {
        let widths = rows[0].indices.map { column in
            rows.map { $0[column].count }.max() ?? 0
        }
        return rows.map { row in
            var line = ""
            for (column, cell) in row.enumerated() {
                let space = String(repeating: " ", count: widths[column] - cell.count)
                line += cell.first?.isNumber == true ? space + cell : cell + space
                if column + 1 < row.count { line += "  " }
            }
            while line.hasSuffix(" ") { line.removeLast() }
            return line
        }
    }
}

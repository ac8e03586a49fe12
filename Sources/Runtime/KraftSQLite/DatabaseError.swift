import CKraftSQLite
import Foundation
import KraftBase

/// Why a statement, a schema or a database file can't be used.
public struct DatabaseError: Error, Hashable, Sendable, CustomStringConvertible {
    /// SQLite's extended result code.
    public let code: Int32
    /// What went wrong, in words for a person.
    public let message: String

    init(_ message: String, code: Int32 = SQLITE_ERROR) {
        (self.message, self.code) = (message, code)
    }

    /// Whether a row broke a `PRIMARY KEY`, `UNIQUE`, `CHECK`, `NOT NULL` or `FOREIGN KEY` rule, or
    /// a trigger raised an error.
    public var isConstraintViolation: Bool { code & 0xFF == SQLITE_CONSTRAINT }

    public var description: String { message }

    /// What a proposer or an operator is told of an error of the model or of SQLite.
    static func words(for error: any Error) -> String {
        (error as? any LocalizedError)?.errorDescription ?? "\(error)"
    }

    static func refusal(for error: any Error) -> CommandRefusal {
        CommandRefusal(thrown: error, text: words(for: error))
    }

    /// Whether every replica gets this error. Any other error stops this replica.
    /// `docs/decisions/0052-sqlite.md` gives the reason for each code.
    var isDeterministic: Bool {
        switch code & 0xFF {
        case SQLITE_ERROR, SQLITE_CONSTRAINT, SQLITE_MISMATCH, SQLITE_TOOBIG, SQLITE_RANGE,
            SQLITE_AUTH:
            true
        // The extended codes may come from other connections.
        case SQLITE_LOCKED: code == SQLITE_LOCKED
        // `SQLITE_ABORT_ROLLBACK`: a schema change has ended an open statement. After a real
        // rollback, `Connection` throws another error instead.
        case SQLITE_ABORT: code == SQLITE_ABORT | 2 << 8
        default: false
        }
    }
}

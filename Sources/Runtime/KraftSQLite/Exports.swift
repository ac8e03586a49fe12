// It stands in KraftBase, so that clients have it without SQLite.
@_exported import enum KraftBase.SQLiteAnswer

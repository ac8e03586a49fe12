import CKraftSQLite

extension Store {
    /// Rewrites a file that an earlier release has created without `auto_vacuum`, which gives its free pages
    /// back. It can then shrink like any other file. A failure is ignored.
    func rewriteOldFile() {
        sqlite3_exec(connection.handle, "\(Store.shrinkable); VACUUM", nil, nil, nil)
    }
}

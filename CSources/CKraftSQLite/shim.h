#include <sqlite3.h>
#include <string.h>

#if SQLITE_VERSION_NUMBER < 3037000
#error "KraftSQLite needs SQLite 3.37 or later"
#endif

// Swift can't call variadic functions.
static inline int kraft_sqlite_switch(sqlite3 *db, int option, int on) {
    return sqlite3_db_config(db, option, on, (int *)0);
}

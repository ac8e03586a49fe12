#ifndef CKRAFTLUA_H
#define CKRAFTLUA_H

#include <stddef.h>

struct kraft_lua_text {
    const char *_Nullable bytes;
    size_t count;
};

// What the program's function `host(kind, text)` does. The result must stay valid until the next
// call. Without bytes, it ends the program.
typedef struct kraft_lua_text (*kraft_lua_host)(
    void *_Nonnull context, int kind, struct kraft_lua_text text);

enum kraft_lua_end {
    // The program has returned, or the host has ended it.
    kraft_lua_done = 1,
    kraft_lua_out_of_time,
    kraft_lua_out_of_memory,
    // The program has an error that it didn't catch, or the system has no timer left.
    kraft_lua_failed,
    // Lua 5.1 wasn't installed when this was built.
    kraft_lua_missing,
};

// Runs a program in a fresh state with the libraries base, table, string and math. The time is that
// of this thread's processor. The program's arguments are:
//
// 1. `host`.
// 2. `uninterrupted(bytes, function, ...)`, which calls a C function that uses `malloc`, and
//    returns its first result. The run ends instead if fewer than `bytes` are left. The limits
//    don't stop the call, so the program must bound its work.
// 3. The functions that open `bit` and `cjson`, or nil for a library that isn't linked.
enum kraft_lua_end kraft_lua_run(
    struct kraft_lua_text program, kraft_lua_host _Nonnull host, void *_Nonnull context,
    size_t memory_limit_bytes, long time_limit_milliseconds);

#endif

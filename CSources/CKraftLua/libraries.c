// The optional libraries `bit` and `cjson`, from Debian's lua-bitop-dev and lua-cjson-dev.

#include "libraries.h"

#ifdef KRAFT_HAS_LUA
// A package's manifest can't link a library only where it is installed. But swiftc passes the
// flags in this section of any ELF object to the linker.
#define LINK(name, flag) \
    __attribute__((used, section(".swift1_autolink_entries"))) static const char name[] = flag

#if defined(__ELF__) && __has_include(<lua-bitop.h>)
#include <lua-bitop.h>
LINK(bit_flag, "-llua5.1-bitop");
static const lua_CFunction open_bit = luaopen_bit;
#else
static const lua_CFunction open_bit = NULL;
#endif

#if defined(__ELF__) && __has_include(<lua-cjson.h>)
#include <lua-cjson.h>
LINK(cjson_flag, "-llua5.1-cjson");

static int open_without_buffer(lua_State *lua) {
    luaopen_cjson(lua);
    // No finalizer runs at the end of a program, so a buffer that is kept would leak.
    lua_getfield(lua, -1, "encode_keep_buffer");
    lua_pushboolean(lua, 0);
    lua_call(lua, 1, 0);
    return 1;
}

static const lua_CFunction open_cjson = open_without_buffer;
#else
static const lua_CFunction open_cjson = NULL;
#endif

// For programs that are linked without SwiftPM, and so without the flags of pkg-config.
#if defined(__ELF__) && __has_include(<lua5.1-deb-multiarch.h>)
LINK(lua_flag, "-llua5.1");
#endif

static void push(lua_State *lua, lua_CFunction open) {
    if (open) {
        lua_pushcfunction(lua, open);
    } else {
        lua_pushnil(lua);
    }
}

void kraft_lua_push_libraries(lua_State *lua) {
    push(lua, open_bit);
    push(lua, open_cjson);
}
#endif

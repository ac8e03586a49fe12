#ifndef KRAFT_LUA_LIBRARIES_H
#define KRAFT_LUA_LIBRARIES_H

// Where pkg-config finds no Lua 5.1, the compiler may still find the header of another version.
#if __has_include(<lua.h>)
#include <lua.h>
#if LUA_VERSION_NUM == 501
#define KRAFT_HAS_LUA
#endif
#endif

#ifdef KRAFT_HAS_LUA
// Pushes a function that returns the library `bit`, and one that returns `cjson`. Pushes nil for a
// library that wasn't installed when this was built.
void kraft_lua_push_libraries(lua_State *lua);
#endif

#endif

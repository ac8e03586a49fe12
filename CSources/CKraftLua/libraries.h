#ifndef KRAFT_LUA_LIBRARIES_H
#define KRAFT_LUA_LIBRARIES_H

#include <lua.h>

// Pushes a function that returns the library `bit`, and one that returns `cjson`. Pushes nil for a
// library that wasn't installed when this was built.
void kraft_lua_push_libraries(lua_State *lua);

#endif

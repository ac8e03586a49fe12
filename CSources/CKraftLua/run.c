// For timers that signal one thread.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif

#include "CKraftLua.h"
#include "libraries.h"

#ifdef KRAFT_HAS_LUA
#include <lauxlib.h>
#include <lua.h>
#include <lualib.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

// A run ends by a jump out of Lua, which `pcall` can't catch. The state isn't closed then, so that
// no finalizer runs. All its memory is in this list instead.
struct block {
    struct block *previous, *next;
};

struct run {
    struct kraft_lua_text program;
    kraft_lua_host host;
    void *context;
    struct block blocks;
    size_t room_bytes;
    sigjmp_buf out;
    // In the allocator or the host, from where there must be no jump.
    volatile sig_atomic_t is_outside;
    // In `call_uninterrupted`, which checks the limits when its call has ended.
    volatile sig_atomic_t is_uninterrupted;
    int is_out_of_memory;
    volatile sig_atomic_t is_late;
    struct timespec deadline;
};

static _Thread_local struct run *volatile current;

static void come_back(struct run *run) {
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    run->is_outside = 0;
    if (run->is_late && !run->is_uninterrupted) siglongjmp(run->out, kraft_lua_out_of_time);
}

static void go_outside(struct run *run) {
    run->is_outside = 1;
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
}

static void *allocate(void *context, void *memory, size_t old_size, size_t size) {
    struct run *run = context;
    go_outside(run);
    if (size > old_size && size - old_size > run->room_bytes) {
        if (!run->is_uninterrupted) siglongjmp(run->out, kraft_lua_out_of_memory);
        run->is_out_of_memory = 1;
        run->room_bytes = size - old_size;
    }
    run->room_bytes += old_size - size;
    struct block *old = memory ? (struct block *)memory - 1 : NULL;
    struct block *previous = old ? old->previous : &run->blocks;
    struct block *next = old ? old->next : run->blocks.next;
    struct block *block = NULL;
    if (size == 0) {
        free(old);
        previous->next = next;
        next->previous = previous;
    } else {
        block = realloc(old, sizeof *block + size);
        if (!block) siglongjmp(run->out, kraft_lua_out_of_memory);
        *block = (struct block){previous, next};
        previous->next = next->previous = block;
    }
    come_back(run);
    return block ? block + 1 : NULL;
}

static int call_host(lua_State *lua) {
    struct run *run = current;
    int kind = luaL_checkint(lua, 1);
    struct kraft_lua_text text;
    text.bytes = luaL_checklstring(lua, 2, &text.count);
    go_outside(run);
    text = run->host(run->context, kind, text);
    if (!text.bytes) siglongjmp(run->out, kraft_lua_done);
    come_back(run);
    lua_pushlstring(lua, text.bytes, text.count);
    return 1;
}

// A jump out of a C function that calls `malloc` would leak its memory, or leave a lock held.
static int call_uninterrupted(lua_State *lua) {
    struct run *run = current;
    if (luaL_checknumber(lua, 1) > run->room_bytes) lua_gc(lua, LUA_GCCOLLECT, 0);
    if (lua_tonumber(lua, 1) > run->room_bytes) siglongjmp(run->out, kraft_lua_out_of_memory);
    run->is_uninterrupted = 1;
    int status = lua_pcall(lua, lua_gettop(lua) - 2, 1, 0);
    run->is_uninterrupted = 0;
    if (run->is_out_of_memory) siglongjmp(run->out, kraft_lua_out_of_memory);
    come_back(run);
    return status == 0 ? 1 : lua_error(lua);
}

static int start(lua_State *lua) {
    lua_CFunction libraries[] = {luaopen_base, luaopen_table, luaopen_string, luaopen_math};
    for (size_t place = 0; place < sizeof libraries / sizeof *libraries; place++) {
        lua_pushcfunction(lua, libraries[place]);
        lua_call(lua, 0, 0);
    }
    struct kraft_lua_text program = current->program;
    if (luaL_loadbuffer(lua, program.bytes, program.count, "=kraft")) return lua_error(lua);
    lua_pushcfunction(lua, call_host);
    lua_pushcfunction(lua, call_uninterrupted);
    kraft_lua_push_libraries(lua);
    lua_call(lua, 4, 0);
    return 0;
}

#ifdef __linux__
// Lua's hooks can't stop a pattern that backtracks for hours, so a signal does. Lua takes no lock
// of the C library except in `math.random`, which the program must not leave to scripts.
#define TIME_SIGNAL (SIGRTMIN + 4)

// Older versions of glibc lack this name.
#ifndef sigev_notify_thread_id
#define sigev_notify_thread_id _sigev_un._tid
#endif

static void time_is_over(int number) {
    (void)number;
    struct run *run = current;
    if (!run) return;
    run->is_late = 1;
    if (!run->is_outside && !run->is_uninterrupted) siglongjmp(run->out, kraft_lua_out_of_time);
}

static void install(void) {
    struct sigaction action = {.sa_handler = time_is_over, .sa_flags = SA_RESTART};
    sigaction(TIME_SIGNAL, &action, NULL);
}
#else
static void check_time(lua_State *lua, lua_Debug *place) {
    (void)lua;
    (void)place;
    struct timespec now, end = current->deadline;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    if (now.tv_sec > end.tv_sec || (now.tv_sec == end.tv_sec && now.tv_nsec > end.tv_nsec)) {
        siglongjmp(current->out, kraft_lua_out_of_time);
    }
}
#endif

static enum kraft_lua_end enter(struct run *run) {
    switch (sigsetjmp(run->out, 1)) {
    case 0: break;
    case kraft_lua_done: return kraft_lua_done;
    case kraft_lua_out_of_time: return kraft_lua_out_of_time;
    default: return kraft_lua_out_of_memory;
    }
    come_back(run);
    lua_State *lua = lua_newstate(allocate, run);
#ifndef __linux__
    lua_sethook(lua, check_time, LUA_MASKCOUNT, 10000);
#endif
    int status = lua_cpcall(lua, start, NULL);
    go_outside(run);
    return status == 0 ? kraft_lua_done : kraft_lua_failed;
}

enum kraft_lua_end kraft_lua_run(
    struct kraft_lua_text program, kraft_lua_host host, void *context, size_t memory_limit_bytes,
    long time_limit_milliseconds) {
    struct run run = {
        .program = program, .host = host, .context = context, .room_bytes = memory_limit_bytes,
        .is_outside = 1};
    run.blocks = (struct block){&run.blocks, &run.blocks};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &run.deadline);
    long long nanoseconds = run.deadline.tv_nsec + time_limit_milliseconds * 1000000LL;
    run.deadline.tv_sec += nanoseconds / 1000000000;
    run.deadline.tv_nsec = nanoseconds % 1000000000;
#ifdef __linux__
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install);
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = TIME_SIGNAL};
    event.sigev_notify_thread_id = gettid();
    timer_t timer;
    if (timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer)) return kraft_lua_failed;
    sigset_t signals, blocked;
    sigemptyset(&signals);
    sigaddset(&signals, TIME_SIGNAL);
    pthread_sigmask(SIG_UNBLOCK, &signals, &blocked);
    current = &run;
    timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){.it_value = run.deadline}, NULL);
#else
    current = &run;
#endif
    enum kraft_lua_end end = enter(&run);
    current = NULL;
#ifdef __linux__
    timer_delete(timer);
    pthread_sigmask(SIG_SETMASK, &blocked, NULL);
#endif
    for (struct block *block = run.blocks.next, *next; block != &run.blocks; block = next) {
        next = block->next;
        free(block);
    }
    return end;
}
#else
#pragma clang diagnostic ignored "-Wunused-parameter"
enum kraft_lua_end kraft_lua_run(
    struct kraft_lua_text program, kraft_lua_host host, void *context, size_t memory_limit_bytes,
    long time_limit_milliseconds) {
    return kraft_lua_missing;
}
#endif

// Tells ThreadSanitizer how Swift's runtime orders the accesses of two threads.
//
// The runtime isn't instrumented. Without this file, the sound programs of canary.swift are
// reported as races. scripts/sanitize has the linker wrap each function that is named in a `WRAP`.

#include <sanitizer/tsan_interface.h>
#include <stdbool.h>
#include <stdint.h>

#define WRAP(symbol, result, name, ...)                        \
    result real_##name(__VA_ARGS__) __asm__("__real_" symbol); \
    result wrap_##name(__VA_ARGS__) __asm__("__wrap_" symbol); \
    result wrap_##name(__VA_ARGS__)
#define SWIFT_METHOD __attribute__((swiftcall))
#define SWIFT_SELF __attribute__((swift_context))
#define SWIFT_ASYNC __attribute__((swiftasynccall))
#define SWIFT_ASYNC_CONTEXT __attribute__((swift_async_context))

// The kernel hands a contended `Mutex` from one thread to the next.

WRAP("$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF", SWIFT_METHOD void, lock,
     uint32_t thread, SWIFT_SELF void *mutex) {
    real_lock(thread, mutex);
    __tsan_acquire(mutex);
}

WRAP("$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF", SWIFT_METHOD bool, try_lock,
     SWIFT_SELF void *mutex) {
    bool is_locked = real_try_lock(mutex);
    if (is_locked) __tsan_acquire(mutex);
    return is_locked;
}

WRAP("$s15Synchronization12_MutexHandleV11_unlockSlowyyF", SWIFT_METHOD void, unlock,
     SWIFT_SELF void *mutex) {
    __tsan_release(mutex);
    real_unlock(mutex);
}

// A collection is changed in place once the other threads have released their copies of it.

// A shared collection is copied next. The standard library may do that and release the original, in
// which case the linker can't wrap the release.
static bool note_check(void *object, bool is_unique) {
    if (is_unique) {
        __tsan_acquire(object);
    } else if (object) {
        __tsan_release(object);
    }
    return is_unique;
}

WRAP("swift_isUniquelyReferenced_native", bool, is_unique, void *object) {
    return note_check(object, real_is_unique(object));
}

WRAP("swift_isUniquelyReferenced_nonNull_native", bool, is_unique_nonnull, void *object) {
    return note_check(object, real_is_unique_nonnull(object));
}

// References that aren't counted are negative. Others may have flags in their spare bits.
static void note_release(void *reference) {
    void *object = (void *)((uintptr_t)reference & 0x00FFFFFFFFFFFFF8);
    if ((intptr_t)reference > 0 && object && !real_is_unique(object)) __tsan_release(object);
}

WRAP("swift_release", void, release, void *reference) {
    note_release(reference);
    real_release(reference);
}

WRAP("swift_release_n", void, release_n, void *reference, uint32_t count) {
    note_release(reference);
    real_release_n(reference, count);
}

WRAP("swift_bridgeObjectRelease", void, bridge_release, void *reference) {
    note_release(reference);
    real_bridge_release(reference);
}

WRAP("swift_bridgeObjectRelease_n", void, bridge_release_n, void *reference, int count) {
    note_release(reference);
    real_bridge_release_n(reference, count);
}

// The runtime reports that a continuation is resumed. But if that happens before the task has
// suspended, it doesn't report that the task goes on. The task then calls `resume` on this thread.

typedef SWIFT_ASYNC void Resume(SWIFT_ASYNC_CONTEXT void *context);

// The beginning of the runtime's `ContinuationAsyncContext`, whose layout is part of Swift's ABI.
struct Continuation {
    void *parent;
    Resume *resume;
};

void *swift_task_getCurrent(void);
static _Thread_local Resume *resume_task;

static SWIFT_ASYNC void acquire_and_resume(SWIFT_ASYNC_CONTEXT void *context) {
    __tsan_acquire(swift_task_getCurrent());
    return resume_task(context);
}

WRAP("swift_continuation_await", SWIFT_ASYNC void, await, struct Continuation *continuation) {
    resume_task = continuation->resume;
    continuation->resume = acquire_and_resume;
    return real_await(continuation);
}

// Tells ThreadSanitizer when one thread hands a contended `Mutex` to another.
//
// That happens in the kernel and in the standard library, which isn't instrumented. Without this
// file, each access under a contended mutex is reported as a race. scripts/sanitize has the linker
// wrap the two functions.

#include <sanitizer/tsan_interface.h>
#include <stdint.h>

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"
#define SWIFT_METHOD __attribute__((swiftcall))
#define SWIFT_SELF __attribute__((swift_context))

SWIFT_METHOD void real_lock(uint32_t thread, SWIFT_SELF void *mutex) __asm__("__real_" LOCK);
SWIFT_METHOD void real_unlock(SWIFT_SELF void *mutex) __asm__("__real_" UNLOCK);
SWIFT_METHOD void wrap_lock(uint32_t thread, SWIFT_SELF void *mutex) __asm__("__wrap_" LOCK);
SWIFT_METHOD void wrap_unlock(SWIFT_SELF void *mutex) __asm__("__wrap_" UNLOCK);

SWIFT_METHOD void wrap_lock(uint32_t thread, SWIFT_SELF void *mutex) {
    real_lock(thread, mutex);
    __tsan_acquire(mutex);
}

SWIFT_METHOD void wrap_unlock(SWIFT_SELF void *mutex) {
    __tsan_release(mutex);
    real_unlock(mutex);
}

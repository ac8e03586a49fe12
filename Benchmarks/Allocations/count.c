// Counts the allocations of a process that preloads this library. It needs glibc.
// scripts/bench-allocations preloads it into kraft-bench, whose nodes look for `kraft_allocations`.

#include <errno.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>

// Unlike `dlsym`, which may allocate, these names reach the allocator from the first call on.
void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *old, size_t size);
void *__libc_memalign(size_t alignment, size_t size);

static _Atomic uint64_t allocations;

uint64_t kraft_allocations(void) { return allocations; }

static void *counted(void *memory) {
    atomic_fetch_add_explicit(&allocations, 1, memory_order_relaxed);
    return memory;
}

void *malloc(size_t size) { return counted(__libc_malloc(size)); }

void *calloc(size_t count, size_t size) { return counted(__libc_calloc(count, size)); }

void *realloc(void *old, size_t size) { return counted(__libc_realloc(old, size)); }

void *memalign(size_t alignment, size_t size) { return counted(__libc_memalign(alignment, size)); }

void *aligned_alloc(size_t alignment, size_t size) { return memalign(alignment, size); }

int posix_memalign(void **result, size_t alignment, size_t size) {
    void *memory = memalign(alignment, size);
    if (!memory) return ENOMEM;
    *result = memory;
    return 0;
}

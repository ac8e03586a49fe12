#ifndef CKRAFTUV_H
#define CKRAFTUV_H

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <uv.h>

// For uv_sleep.
#if UV_VERSION_HEX < 0x012200
#error "Kraft needs libuv 1.34 or later"
#endif

// A thread's id is a number with glibc, and a pointer with musl and on macOS. In a struct, Swift
// can start with zero for both. A number can't be marked as nullable.
#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wnullability-completeness"
struct kraft_thread {
    uv_thread_t id;
};
#pragma clang diagnostic pop

static inline int kraft_thread_is_current(struct kraft_thread thread) {
    uv_thread_t current = uv_thread_self();
    return uv_thread_equal(&thread.id, &current);
}

#pragma clang assume_nonnull begin

// Allocation: each function returns NULL and sets `status` to a libuv error if it fails. `context`
// is stored in the handle's or request's `data`. A closed handle is freed with
// kraft_uv_handle_free; requests and the loop have functions of their own.

uv_loop_t *_Nullable kraft_uv_loop_new(int *status);
// Closes and frees the loop. Returns UV_EBUSY and frees nothing while a handle or request is alive.
int kraft_uv_loop_free(uv_loop_t *loop);

uv_async_t *_Nullable kraft_uv_async_new(
    uv_loop_t *loop, uv_async_cb callback, void *context, int *status);
uv_timer_t *_Nullable kraft_uv_timer_new(uv_loop_t *loop, void *context, int *status);
uv_prepare_t *_Nullable kraft_uv_prepare_new(uv_loop_t *loop, void *context, int *status);
uv_check_t *_Nullable kraft_uv_check_new(uv_loop_t *loop, void *context, int *status);
uv_tcp_t *_Nullable kraft_uv_tcp_new(uv_loop_t *loop, void *context, int *status);
uv_poll_t *_Nullable kraft_uv_poll_new(uv_loop_t *loop, int file, void *context, int *status);
void kraft_uv_handle_free(uv_handle_t *handle);
// Frees a listener's port. Closing the handle isn't enough: a process that is being started has a
// copy of the socket until it runs its own program.
void kraft_uv_stop_listening(uv_tcp_t *tcp);

uv_connect_t *_Nullable kraft_uv_connect_new(void *context);
uv_write_t *_Nullable kraft_uv_write_new(void *context);
uv_shutdown_t *_Nullable kraft_uv_shutdown_new(void *context);
void kraft_uv_request_free(void *request);

// Casts that C allows because each struct begins with the other's fields.

static inline uv_handle_t *kraft_uv_handle(void *handle) { return (uv_handle_t *)handle; }
static inline uv_stream_t *kraft_uv_stream(uv_tcp_t *tcp) { return (uv_stream_t *)tcp; }

// Addresses.

// Fills `out` from a literal IPv4 or IPv6 address.
int kraft_uv_address_parse(const char *host, uint16_t port, struct sockaddr_storage *out);
// Returns a socket that listens on the address, or a negative errno.
int kraft_listen(const struct sockaddr_storage *address);
// The host of an IPv4 or IPv6 address, as text. libuv has such a function only from 1.43 on.
int kraft_uv_address_host(const struct sockaddr *address, char *host, size_t host_capacity);
// The address of a socket, or of its other end: the host as text, and the port.
int kraft_uv_address_of(
    uv_tcp_t *tcp, int is_peer, char *host, size_t host_capacity, uint16_t *port);
static inline const struct sockaddr *kraft_uv_sockaddr(const struct sockaddr_storage *address) {
    return (const struct sockaddr *)address;
}

// SOCK_STREAM, whose type in Swift differs between systems.
static inline int kraft_uv_stream_type(void) { return SOCK_STREAM; }

// Starts a thread that nobody joins. Returns 0 or a negative errno.
int kraft_detach_thread(void *_Nullable (*_Nonnull body)(void *_Nullable), void *context);

// Blocks SIGPIPE on this thread, so that a write to a closed connection returns EPIPE instead of
// ending the process.
void kraft_block_sigpipe(void);

// Gives the heap's free pages back to the system. Meanwhile other threads may wait to allocate.
void kraft_release_memory(void);
void kraft_limit_heaps(int count);
void kraft_limit_free_memory(int kept_bytes, int mapped_bytes);

// Files. All return 0 or a negative errno.

// Makes a file's data durable, with the metadata that is needed to read it back.
int kraft_sync_data(int file);
// Like kraft_sync_data, but includes all metadata.
int kraft_sync_all(int file);
// Opens a file with O_CLOEXEC. Returns the descriptor or a negative errno.
int kraft_open(const char *path, int flags, int mode);
// Opens a file for writes that bypass the page cache, in whole blocks of 4,096 bytes. With
// `durable`, each write survives a power cut once it has returned. Returns -EINVAL or -ENOTSUP if
// the system doesn't support this.
int kraft_open_direct(const char *path, int durable);
// Takes an exclusive lock on an open file, which ends with the process. Returns -EWOULDBLOCK if the
// file is already locked.
int kraft_lock(int file);
// Ends the lock. Closing the file isn't enough: a process that is being started has a copy of it
// until it runs its own program.
void kraft_unlock(int file);

// Writes that the kernel carries out by itself, one at a time.

struct kraft_aio {
    unsigned long context;
    // Readable when a write has ended.
    int events;
};

// Returns 0 or a negative errno.
int kraft_aio_open(struct kraft_aio *aio);
void kraft_aio_close(struct kraft_aio aio);
// Returns 0, or a negative errno if the write hasn't begun.
int kraft_aio_write(
    struct kraft_aio aio, int file, const struct iovec *_Nullable pieces, int count,
    int64_t offset, int may_wait);
// Returns 1 if a write has ended, with the number of bytes or a negative errno. That is -EAGAIN if
// the kernel would have had to make the caller wait.
int kraft_aio_take(struct kraft_aio aio, int64_t *result);

// Traps: an invalid instruction, a bad address, a failed assertion.

struct kraft_crash_record {
    uint64_t *words;
    size_t count;
    int file;
};

// Has the process note traps from now on. Whoever handled these signals before still does.
void kraft_trap_install(void);
// If this thread traps, the first word becomes 1 and all are written to the file, before the
// process ends. NULL: nothing is noted any more.
void kraft_trap_watch(const struct kraft_crash_record *_Nullable record);
// Lets this thread note that its stack is full, which takes another stack. NULL if it has one.
void *_Nullable kraft_trap_stack_new(void);
void kraft_trap_stack_free(void *_Nullable memory);

#pragma clang assume_nonnull end

#endif

// Linux's asynchronous IO. The C library has no functions for it.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif

#include "CKraftUV.h"

#include <errno.h>

// musl comes without the kernel's headers.
#if defined(__linux__) && __has_include(<linux/aio_abi.h>)
#include <linux/aio_abi.h>
#include <linux/fs.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

int kraft_aio_open(struct kraft_aio *aio) {
    aio_context_t context = 0;
    int events = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (events < 0) return -errno;
    if (syscall(SYS_io_setup, 1L, &context) != 0) {
        int error = errno;
        close(events);
        return -error;
    }
    *aio = (struct kraft_aio){.context = context, .events = events};
    return 0;
}

void kraft_aio_close(struct kraft_aio aio) {
    syscall(SYS_io_destroy, aio.context);
    close(aio.events);
}

int kraft_aio_write(
    struct kraft_aio aio, int file, const struct iovec *pieces, int count, int64_t offset,
    int may_wait) {
    struct iocb request = {
        .aio_lio_opcode = IOCB_CMD_PWRITEV,
        .aio_rw_flags = may_wait ? 0 : RWF_NOWAIT,
        .aio_fildes = (uint32_t)file,
        .aio_buf = (uintptr_t)pieces,
        .aio_nbytes = (uint64_t)count,
        .aio_offset = offset,
        .aio_flags = IOCB_FLAG_RESFD,
        .aio_resfd = (uint32_t)aio.events,
    };
    struct iocb *requests = &request;
    long taken = syscall(SYS_io_submit, aio.context, 1L, &requests);
    return taken == 1 ? 0 : taken < 0 ? -errno : -EAGAIN;
}

int kraft_aio_take(struct kraft_aio aio, int64_t *result) {
    eventfd_t count;
    if (eventfd_read(aio.events, &count) != 0) return 0;
    // The kernel signals the descriptor after it has stored the event, so this doesn't wait.
    struct io_event event;
    long taken;
    do {
        taken = syscall(SYS_io_getevents, aio.context, 1L, 1L, &event, NULL);
    } while (taken < 0 && errno == EINTR);
    // The write has ended, but nobody can tell how.
    if (taken != 1) event.res = -EIO;
    *result = event.res;
    return 1;
}
#else
#pragma clang diagnostic ignored "-Wunused-parameter"
int kraft_aio_open(struct kraft_aio *aio) { return -ENOSYS; }
void kraft_aio_close(struct kraft_aio aio) {}
int kraft_aio_take(struct kraft_aio aio, int64_t *result) { return 0; }
int kraft_aio_write(
    struct kraft_aio aio, int file, const struct iovec *pieces, int count, int64_t offset,
    int may_wait) {
    return -ENOSYS;
}
#endif

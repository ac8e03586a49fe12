// For O_DIRECT.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif

#include "CKraftUV.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <sys/file.h>
#include <unistd.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

void kraft_limit_heaps(int count) {
#ifdef __GLIBC__
    mallopt(M_ARENA_MAX, count);
#else
    (void)count;
#endif
}

void kraft_limit_free_memory(int kept_bytes, int mapped_bytes) {
#ifdef __GLIBC__
    mallopt(M_TRIM_THRESHOLD, kept_bytes);
    mallopt(M_MMAP_THRESHOLD, mapped_bytes);
#else
    (void)kept_bytes;
    (void)mapped_bytes;
#endif
}

void kraft_release_memory(void) {
#ifdef __GLIBC__
    malloc_trim(0);
#endif
}

void kraft_block_sigpipe(void) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
}

// A failed sync is never repeated, because the kernel may already have dropped the pages.
static int sync_result(int result) { return result == 0 ? 0 : -errno; }

int kraft_sync_all(int file) {
#ifdef __APPLE__
    return sync_result(fcntl(file, F_FULLFSYNC));
#else
    return sync_result(fsync(file));
#endif
}

int kraft_sync_data(int file) {
#ifdef __APPLE__
    return kraft_sync_all(file);
#else
    return sync_result(fdatasync(file));
#endif
}

int kraft_open(const char *path, int flags, int mode) {
    int file;
    do {
        file = open(path, flags | O_CLOEXEC, mode);
    } while (file < 0 && errno == EINTR);
    return file < 0 ? -errno : file;
}

int kraft_open_direct(const char *path, int durable) {
#ifdef O_DIRECT
    return kraft_open(path, O_WRONLY | O_DIRECT | (durable ? O_DSYNC : 0), 0);
#else
    (void)path;
    (void)durable;
    return -ENOTSUP;
#endif
}

int kraft_lock(int file) {
    int result;
    do {
        result = flock(file, LOCK_EX | LOCK_NB);
    } while (result < 0 && errno == EINTR);
    return result < 0 ? -errno : 0;
}

void kraft_unlock(int file) { flock(file, LOCK_UN); }

int kraft_detach_thread(void *(*body)(void *), void *context) {
    pthread_t thread;
    int status = pthread_create(&thread, NULL, body, context);
    return status == 0 ? -pthread_detach(thread) : -status;
}

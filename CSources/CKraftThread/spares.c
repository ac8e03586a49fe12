#include "CKraftThread.h"

#include <pthread.h>
#include <stdlib.h>

// On the heap, because some systems free a thread's variables before they call `end_thread`.
struct spares {
    void *objects[2];
    void (*release)(void *);
};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t key;
static int key_error;

static void end_thread(void *argument) {
    struct spares *spares = argument;
    for (int index = 0; index < 2; index++) {
        spares->release(spares->objects[index]);
    }
    free(spares);
}

static void create_key(void) { key_error = pthread_key_create(&key, end_thread); }

void **kraft_thread_spares(void (*release)(void *)) {
    pthread_once(&once, create_key);
    if (key_error != 0) {
        return NULL;
    }
    struct spares *spares = pthread_getspecific(key);
    if (spares == NULL) {
        spares = calloc(1, sizeof *spares);
        if (spares == NULL || pthread_setspecific(key, spares) != 0) {
            free(spares);
            return NULL;
        }
        spares->release = release;
    }
    return spares->objects;
}

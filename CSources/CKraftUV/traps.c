// What a process did when it trapped.

#include "CKraftUV.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

enum { signal_count = 6, stack_size = 64 << 10 };
static const int signals[signal_count] = {SIGILL, SIGTRAP, SIGABRT, SIGSEGV, SIGBUS, SIGFPE};
static struct sigaction earlier[signal_count];

// Set while this thread runs code that may trap.
static _Thread_local const struct kraft_crash_record *watched;

static void trapped(int number, siginfo_t *info, void *context) {
    (void)context;
    const struct kraft_crash_record *record = watched;
    watched = NULL;
    if (record) {
        record->words[0] = 1;
        // If this fails, the next process doesn't know, and nothing else can be done about it here.
        if (pwrite(record->file, record->words, record->count * sizeof(uint64_t), 0) < 0) {}
    }
    // Whoever was there before goes on as if nothing had been in between.
    for (int i = 0; i < signal_count; i++) {
        if (signals[i] == number) sigaction(number, &earlier[i], NULL);
    }
    // An instruction that failed is repeated after the return. Other signals must be sent again.
    if (info->si_code <= 0 || number == SIGTRAP || number == SIGABRT) raise(number);
}

static void install(void) {
    struct sigaction action = {0};
    action.sa_sigaction = trapped;
    action.sa_flags = SA_SIGINFO | SA_ONSTACK;
    sigemptyset(&action.sa_mask);
    for (int i = 0; i < signal_count; i++) sigaction(signals[i], &action, &earlier[i]);
}

void kraft_trap_install(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install);
}

void kraft_trap_watch(const struct kraft_crash_record *_Nullable record) { watched = record; }

void *_Nullable kraft_trap_stack_new(void) {
    stack_t stack = {0};
    if (sigaltstack(NULL, &stack) != 0 || !(stack.ss_flags & SS_DISABLE)) return NULL;
    void *memory = malloc(stack_size);
    if (!memory) return NULL;
    stack = (stack_t){.ss_sp = memory, .ss_size = stack_size};
    if (sigaltstack(&stack, NULL) == 0) return memory;
    free(memory);
    return NULL;
}

void kraft_trap_stack_free(void *_Nullable memory) {
    if (!memory) return;
    stack_t none = {.ss_flags = SS_DISABLE, .ss_size = stack_size};
    sigaltstack(&none, NULL);
    free(memory);
}

#pragma once

#include <stdint.h>

/// The address of the calling thread's pointer, which is null at first.
void **kraft_thread_slot(void);

/// The calling thread's two counters, which are zero at first.
uint64_t *kraft_thread_counts(void);

/// How many random numbers a thread's state machines have drawn.
struct kraft_draws {
    /// Identifies the run of a command that has drawn the last number.
    uint64_t run;
    uint64_t in_run;
    uint64_t total;
};

/// The calling thread's draws, which are zero at first.
struct kraft_draws *kraft_thread_draws(void);

/// The calling thread's two spare objects, which are null at first. `release` gets each of them
/// when the thread ends. Returns null if the system has no room for them.
void **kraft_thread_spares(void (*release)(void *));

/// The value that any thread has set for a Swift type; null if none has.
void *kraft_type_value(const void *type);

/// Sets a type's value for as long as the process runs. If two threads do so, either may win.
void kraft_set_type_value(const void *type, void *value);

#include "CKraftThread.h"

static _Thread_local void *slot;
static _Thread_local uint64_t counts[2];

void **kraft_thread_slot(void) { return &slot; }

uint64_t *kraft_thread_counts(void) { return counts; }

#include "CKraftThread.h"

static _Thread_local void *slot;
static _Thread_local uint64_t counts[2];
static _Thread_local struct kraft_draws draws;

void **kraft_thread_slot(void) { return &slot; }

uint64_t *kraft_thread_counts(void) { return counts; }

struct kraft_draws *kraft_thread_draws(void) { return &draws; }

#include "CKraftThread.h"

static _Thread_local void *slot;

void **kraft_thread_slot(void) { return &slot; }

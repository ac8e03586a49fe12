#pragma once

/// The address of the calling thread's pointer, which is null at first.
void **kraft_thread_slot(void);

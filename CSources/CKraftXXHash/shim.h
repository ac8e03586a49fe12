#include <xxhash.h>

// Asks the processor to load an address, which needn't be valid. Swift has no such call. It is here
// because this is the only C module that the state machines import.
static inline void kraft_prefetch(const void *address) { __builtin_prefetch(address); }

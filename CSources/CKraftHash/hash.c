#include "CKraftHash.h"

#ifdef __OPTIMIZE__
#define XXH_INLINE_ALL
#endif
#include <xxhash.h>

uint64_t kraft_xxh3(const void *bytes, size_t count, uint64_t seed) {
    return XXH3_64bits_withSeed(bytes, count, seed);
}

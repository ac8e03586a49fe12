#pragma once

#include <stddef.h>
#include <stdint.h>

/// The same as `XXH3_64bits_withSeed`.
uint64_t kraft_xxh3(const void *bytes, size_t count, uint64_t seed);

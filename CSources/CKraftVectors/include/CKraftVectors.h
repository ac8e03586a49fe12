#ifndef CKRAFT_VECTORS_H
#define CKRAFT_VECTORS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Less is nearer: the negated dot product, the sum of squared differences, that of absolute ones.
typedef enum __attribute__((enum_extensibility(closed))) {
    kraft_dot,
    kraft_squares,
    kraft_absolutes
} kraft_measure;

// A vector in 8 bits is this, and then a code for each number: `scale` times the code is near it.
// Zeros fill the codes up to a multiple of KRAFT_CODE_STEP.
typedef struct {
    float scale;
    // Of the vector that the codes stand for.
    float squared_length;
    // How far that is from the true one: Euclid's distance, or Manhattan's for kraft_absolutes.
    float error;
    float length;
} kraft_row;

enum { KRAFT_CODE_STEP = 32 };

typedef struct {
    float (*distance)(kraft_measure, const float *a, const float *b, size_t count);
    // Writes the row of `vector` minus `center`. Its filling must be zero already.
    void (*encode)(
        kraft_measure, const float *vector, const float *center, size_t count, void *row);
    // The distances from the row `query` to the rows with these numbers.
    void (*row_distances)(
        kraft_measure, const void *query, const void *rows, size_t row_size,
        const uint32_t *numbers, size_t count, float *distances);
} kraft_kernels;

// The fastest that this processor can run, or those that any can.
kraft_kernels kraft_choose_kernels(bool is_portable);

// Asks the kernel to back this memory with huge pages, if it has them.
void kraft_prefer_huge_pages(void *start, size_t size);

static inline void kraft_prefetch(const void *address) { __builtin_prefetch(address); }

#endif

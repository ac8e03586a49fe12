#include "CKraftVectors.h"

#include <sys/mman.h>

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define INLINE static inline __attribute__((always_inline))
// Lets the compiler add in any order.
#define SUM_LOOP _Pragma("clang loop vectorize(enable) interleave_count(4)")
#pragma clang diagnostic ignored "-Wpass-failed"

INLINE float distance(kraft_measure measure, const float *a, const float *b, size_t count) {
    float sum = 0;
    switch (measure) {
    case kraft_dot:
        SUM_LOOP for (size_t i = 0; i < count; i++) sum += a[i] * b[i];
        return -sum;
    case kraft_squares:
        SUM_LOOP for (size_t i = 0; i < count; i++) sum += (a[i] - b[i]) * (a[i] - b[i]);
        return sum;
    default:
        SUM_LOOP for (size_t i = 0; i < count; i++) sum += __builtin_fabsf(a[i] - b[i]);
        return sum;
    }
}

INLINE void encode(
    kraft_measure measure, const float *vector, const float *center, size_t count, void *row) {
    int8_t *restrict codes = (int8_t *)row + sizeof(kraft_row);
    // The bits of floats without a sign are in the order of their values.
    union { float value; int32_t bits; } largest = {1e-30f};
    int32_t most = largest.bits;
    SUM_LOOP for (size_t i = 0; i < count; i++) {
        union { float value; int32_t bits; } size = {__builtin_fabsf(vector[i] - center[i])};
        most = size.bits > most ? size.bits : most;
    }
    largest.bits = most;
    float scale = largest.value / 127, inverse = 127 / largest.value, squares = 0, absolutes = 0;
    int32_t length = 0;
    SUM_LOOP for (size_t i = 0; i < count; i++) {
        float exact = (vector[i] - center[i]) * inverse;
        int32_t code = (int32_t)(exact + 128.5f) - 128;
        codes[i] = (int8_t)code;
        length += code * code;
        squares += (exact - code) * (exact - code);
        absolutes += __builtin_fabsf(exact - code);
    }
    *(kraft_row *)row = (kraft_row){
        .scale = scale,
        .squared_length = scale * scale * length,
        .error = scale * (measure == kraft_absolutes ? absolutes : __builtin_sqrtf(squares)),
        .length = scale * __builtin_sqrtf(length)};
}

INLINE int32_t code_dot(const int8_t *a, const int8_t *b, size_t count) {
    int32_t sum = 0;
    for (size_t i = 0; i < count; i++) sum += a[i] * b[i];
    return sum;
}

INLINE void row_distances(
    int32_t (*dot)(const int8_t *, const int8_t *, size_t), kraft_measure measure,
    const kraft_row *query, const char *rows, size_t row_size, const uint32_t *numbers,
    size_t count, float *distances) {
    const int8_t *a = (const int8_t *)(query + 1);
    size_t codes = row_size - sizeof *query;
    // Rows lie anywhere, so most of the time would be spent waiting for them.
    size_t ahead = 1 + 4096 / row_size, fetched = count == 1;
    for (size_t place = 0; place < count; place++) {
        for (; fetched < count && fetched <= place + ahead; fetched++) {
            uintptr_t start = (uintptr_t)(rows + numbers[fetched] * row_size);
            for (uintptr_t line = start & ~(uintptr_t)63; line < start + row_size; line += 64)
                __builtin_prefetch((const void *)line);
        }
        const kraft_row *row = (const kraft_row *)(rows + numbers[place] * row_size);
        const int8_t *b = (const int8_t *)(row + 1);
        if (measure == kraft_absolutes) {
            float sum = 0, x = query->scale, y = row->scale;
            SUM_LOOP for (size_t i = 0; i < codes; i++) sum += __builtin_fabsf(x * a[i] - y * b[i]);
            distances[place] = sum;
            continue;
        }
        float product = query->scale * row->scale * dot(a, b, codes);
        distances[place] = measure == kraft_dot
            ? -product
            : query->squared_length + row->squared_length - 2 * product;
    }
}

#define KERNELS(name, target, dot)                                                              \
    target static float name##_distance(                                                        \
        kraft_measure measure, const float *a, const float *b, size_t count) {                  \
        return distance(measure, a, b, count);                                                  \
    }                                                                                           \
    target static void name##_encode(                                                           \
        kraft_measure measure, const float *vector, const float *center, size_t count,          \
        void *row) {                                                                            \
        encode(measure, vector, center, count, row);                                            \
    }                                                                                           \
    target static void name##_rows(                                                             \
        kraft_measure measure, const void *query, const void *rows, size_t row_size,            \
        const uint32_t *numbers, size_t count, float *distances) {                              \
        row_distances(dot, measure, query, rows, row_size, numbers, count, distances);          \
    }                                                                                           \
    static const kraft_kernels name = {name##_distance, name##_encode, name##_rows};

KERNELS(portable, , code_dot)

#if defined(__x86_64__)
#define AVX2 __attribute__((target("avx2,fma")))

// The instruction takes one side without signs. Codes are within 127, so no pair overflows.
AVX2 static inline int32_t code_dot_avx2(const int8_t *a, const int8_t *b, size_t count) {
    __m256i sums = _mm256_setzero_si256(), ones = _mm256_set1_epi16(1);
    for (size_t i = 0; i < count; i += KRAFT_CODE_STEP) {
        __m256i x = _mm256_loadu_si256((const void *)(a + i));
        __m256i y = _mm256_loadu_si256((const void *)(b + i));
        __m256i pairs = _mm256_maddubs_epi16(_mm256_abs_epi8(x), _mm256_sign_epi8(y, x));
        sums = _mm256_add_epi32(sums, _mm256_madd_epi16(pairs, ones));
    }
    __m128i four = _mm_add_epi32(_mm256_castsi256_si128(sums), _mm256_extracti128_si256(sums, 1));
    four = _mm_hadd_epi32(four, four);
    return _mm_cvtsi128_si32(_mm_hadd_epi32(four, four));
}

KERNELS(avx2, AVX2, code_dot_avx2)
#endif

kraft_kernels kraft_choose_kernels(__attribute__((unused)) bool is_portable) {
#if defined(__x86_64__)
    if (!is_portable && __builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma"))
        return avx2;
#endif
    return portable;
}

void kraft_prefer_huge_pages(void *start, size_t size) {
#ifdef MADV_HUGEPAGE
    const uintptr_t mask = (2 << 20) - 1;
    uintptr_t first = ((uintptr_t)start + mask) & ~mask, end = ((uintptr_t)start + size) & ~mask;
    if (first < end) madvise((void *)first, end - first, MADV_HUGEPAGE);
#else
    (void)start, (void)size;
#endif
}

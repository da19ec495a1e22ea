/* Arithmetic that stops at the end of the range instead of wrapping. Pure. */
#ifndef BASE_SATURATING_H
#define BASE_SATURATING_H

#include <stdint.h>

/* a - b, but not below 0. */
static inline uint64_t saturating_sub(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

#endif

/* Sorts only the beginning of an array. Pure. */
#ifndef ADMIN_HTTP_WALK_PARTIAL_SORT_H
#define ADMIN_HTTP_WALK_PARTIAL_SORT_H

#include <stddef.h>

/* As qsort() for an array of `count` pointers, but only the `wanted` least end
 * up in order, at the front. The others follow in any order. It takes
 * O(count * log wanted), and O(count) for random input and a small `wanted`. */
void partial_sort(void *pointers, size_t count, size_t wanted,
                  int (*compare)(const void *a, const void *b));

#endif

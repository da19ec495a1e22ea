#include "admin/http/walk/partial_sort.h"

#include <stdlib.h>
#include <string.h>

#define WIDTH sizeof(void *)

static void swap(char *a, char *b)
{
    char saved[WIDTH];
    memcpy(saved, a, WIDTH);
    memmove(a, b, WIDTH);
    memcpy(b, saved, WIDTH);
}

/* Candidates collect after the sorted front, and are merged into it whenever
 * there are as many of them. */
void partial_sort(void *pointers, size_t count, size_t wanted,
                  int (*compare)(const void *a, const void *b))
{
    char *v = pointers;
    size_t front = wanted < count / 2 ? wanted : count;
    if (front == 0) {
        return;
    }
    qsort(v, front, WIDTH, compare);
    size_t end = front;
    for (size_t i = front; i < count; i++) {
        if (compare(v + i * WIDTH, v + (front - 1) * WIDTH) < 0) {
            swap(v + i * WIDTH, v + end++ * WIDTH);
        }
        if (end == 2 * front || i + 1 == count) {
            qsort(v, end, WIDTH, compare);
            end = front;
        }
    }
}

/* A hint to load memory into the CPU's cache. Any thread. */
#ifndef BASE_PREFETCH_H
#define BASE_PREFETCH_H

/* `address` need not be valid. gcc removes the calls of a function whose only
 * effect is __builtin_prefetch(); the empty statement prevents that. */
static inline void prefetch_memory(const void *address)
{
    __builtin_prefetch(address);
    __asm__ volatile("");
}

#endif

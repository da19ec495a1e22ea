/* INLINED marks a function that every message passes, and whose call would cost
 * as much as its work. */
#ifndef BASE_INLINED_H
#define BASE_INLINED_H

#define INLINED static inline __attribute__((always_inline))

#endif

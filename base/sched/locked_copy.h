/* Copies a small value that one thread may replace while others read it. All
 * accesses to that value must use this function. One lock serves the whole
 * process, so it is for rare events, not for the message path.
 * Owner: any thread. */
#ifndef BASE_SCHED_LOCKED_COPY_H
#define BASE_SCHED_LOCKED_COPY_H

#include <stddef.h>

void locked_copy(void *to, const void *from, size_t size);

#endif

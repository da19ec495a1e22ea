/* Bugs planted on purpose: the fault campaign (tests/chaos) must find each of
 * them, or it proves nothing; the simulator (tests/sim) finds most. They are in
 * the program only if it is built with -DPLANTED_BUGS=ON, and one is at work
 * only if the environment variable PLANTED_BUG names it. */
#ifndef BROKER_BASE_PLANTED_H
#define BROKER_BASE_PLANTED_H

#include <stdbool.h>

#ifdef PLANTED_BUGS
#include <stdlib.h>
#include <string.h>

static inline bool planted_is(const char *name)
{
    const char *bug = getenv("PLANTED_BUG");
    return bug != NULL && strcmp(bug, name) == 0;
}
#define PLANTED(name) planted_is(#name)
#else
#define PLANTED(name) false
#endif

#endif

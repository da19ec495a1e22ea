/* Failed logins of the last minute, by address and by user name. Who has `max`
 * of them is not heard; one is forgiven every 60 / max seconds.
 * Owner: any thread; the workers of a node share one.
 * Limit: GUESSES_KEYS addresses and as many names, 1 MiB when used. Where there
 * is no room, one with few failures is forgotten before one with many. */
#ifndef BROKER_BASE_GUESSES_H
#define BROKER_BASE_GUESSES_H

#include "base/bytes.h"

#define GUESSES_KEYS 32768u

/* Failures a minute, at most 60000; 0: no limit. */
struct guesses_limits {
    uint32_t address_max, user_max;
};

struct guess {
    const char *address;   /* counts if it is one of the internet */
    struct bytes username; /* counts unless it is empty */
    bool failed;
};

struct guesses *guesses_create(void);
void guesses_destroy(struct guesses *g); /* accepts NULL */

/* Is it within both limits? Only then a failed one is counted. `g` is not
 * looked at without limits. `now_ms`: of a monotonic clock. */
bool guesses_admit(struct guesses *g, const struct guesses_limits *limits,
                   const struct guess *guess, uint64_t now_ms);

#endif

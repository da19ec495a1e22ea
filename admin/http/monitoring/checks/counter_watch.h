/* Turns a rising counter into a condition that lasts. Owner: any one thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_COUNTER_WATCH_H
#define ADMIN_HTTP_MONITORING_CHECKS_COUNTER_WATCH_H

#include <stdbool.h>
#include <stdint.h>

/* Zero-initialised is valid. */
struct counter_watch {
    uint64_t count;
    uint64_t until_ms; /* boot time */
};

/* Whether `count` has changed within the last `lasts_ms`. */
bool counter_rose(struct counter_watch *w, uint64_t count, uint64_t lasts_ms);

/* The value of a plugin's metric, or 0 if no plugin has it. */
uint64_t plugin_counter(const char *name);

#endif

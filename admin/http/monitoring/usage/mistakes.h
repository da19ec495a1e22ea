/* Finds probable mistakes, unenforced access rules and faults of bridges.
 * Owner: the admin thread, except mistakes_sample_zones(). */
#ifndef ADMIN_HTTP_MONITORING_USAGE_MISTAKES_H
#define ADMIN_HTTP_MONITORING_USAGE_MISTAKES_H

#include "broker/state/ground/delayed.h"

/* Remembers when a plugin's counter last rose. */
struct figure_watch {
    uint64_t count;
    uint64_t until_ms; /* boot time */
};

/* Zero-initialised is valid. */
struct mistakes {
    struct figure_watch deny_rules, bridges, stalls;
};

enum finding {
    FINDING_USAGE,
    FINDING_UNENFORCED,
    FINDING_DISCARD,
    FINDING_STALL
};
/* The strings are valid during the call. `name` can be NULL. */
typedef void finding_fn(void *ctx, enum finding kind, const char *name,
                        const char *message);
void mistakes_check(struct mistakes *m, finding_fn *report, void *ctx);

/* Cluster thread. Appends the next few cron schedules, and advances the cursor,
 * which starts at zero and wraps around. */
void mistakes_sample_zones(struct buf *out, const struct delayed *delayed,
                           struct pair *cursor);
/* Compares such a sample with this host's time zone data. Returns false if a
 * schedule is outdated. The caller then keeps its cursor, so that the alarm
 * lasts until that schedule is corrected. */
bool mistakes_check_zones(struct bytes sample);

#endif

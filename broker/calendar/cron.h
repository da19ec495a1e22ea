/* Cron schedules: "MINUTE HOUR DAY MONTH WEEKDAY" in a time zone.
 *
 * A field is a comma-separated list of "*", "N" or "N-M", each with an optional
 * "/STEP". Months and weekdays may be English names of three letters, and
 * Sunday is 0 or 7. If neither DAY nor WEEKDAY begins with "*", a day matches
 * when either does. @hourly, @daily, @weekly, @monthly and @yearly are
 * shorthands.
 *
 * A local time that a daylight-saving change skips is due at the end of the
 * gap. One that occurs twice is due the first time only, unless the schedule
 * names every hour: that one runs through both.
 *
 * A compiled schedule includes the rules of its zone, so every node computes
 * the same times from it, whatever zone data it has. It is stored and
 * replicated: its format and its meaning must not change. Pure. */
#ifndef BROKER_CALENDAR_CRON_H
#define BROKER_CALENDAR_CRON_H

#include "base/bytes.h"

#define CRON_EXPRESSION_MAX 512u /* bytes */

/* Replaces the contents of `out`. `zone` is an IANA name, or empty for UTC;
 * `tzif` is its file, or empty if there is none. Returns NULL or a static error
 * message. */
const char *cron_compile(struct buf *out, struct bytes expression,
                         struct bytes zone, struct bytes tzif, uint64_t now_ms);

/* The first due time after `after_ms`, in UNIX milliseconds. 0 if there is
 * none, or if `compiled` is malformed. */
uint64_t cron_next(struct bytes compiled, uint64_t after_ms);

/* What it was compiled from; views into `compiled`, empty if that is. */
struct cron_source {
    struct bytes expression, zone;
};
struct cron_source cron_source(struct bytes compiled);

#endif

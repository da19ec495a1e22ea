/* Time zones that do not depend on the host: a zone is compiled once from the
 * IANA database (TZif, RFC 8536) into bytes that every node evaluates alike.
 *
 *   offset i32, count uvarint, count * (time i64, offset i32), POSIX TZ string
 *
 * Times are UNIX seconds and offsets are seconds east of UTC. Pure. */
#ifndef BROKER_CALENDAR_TIMEZONE_H
#define BROKER_CALENDAR_TIMEZONE_H

#include "base/bytes.h"

#define TIMEZONE_FILE_MAX        (64u << 10)
#define TIMEZONE_TRANSITIONS_MAX 1000u /* that lie in the future */
#define TIMEZONE_TIME_MAX        INT64_C(253402300799) /* the end of 9999 */
#define TIMEZONE_DAY_S           INT64_C(86400)

/* A day of the year and a local time of day, as a TZ string names them. */
struct timezone_date {
    char form; /* 'M': month.week.weekday; 'J': 1 to 365; 'N': 0 to 365 */
    int month, week, day;
    int time_s;
};

/* A decoded zone; it points into the compiled bytes. */
struct timezone_rules {
    int32_t offset; /* before the first transition */
    struct bytes transitions;
    bool has_dst; /* these apply after the last transition: */
    int32_t standard_offset, dst_offset;
    struct timezone_date dst_start, dst_end;
};

/* Appends the zone of a TZif file, valid from `from` on. False if the file is
 * malformed. */
bool timezone_compile(struct buf *out, struct bytes tzif, int64_t from);
void timezone_compile_utc(struct buf *out);

/* False if the bytes are malformed. */
bool timezone_decode(struct timezone_rules *out, struct bytes compiled);
/* The offset at `time`, which is at most twice TIMEZONE_TIME_MAX from 0. *until
 * is the next time at which it may change, or INT64_MAX. */
int32_t timezone_offset(const struct timezone_rules *z, int64_t time,
                        int64_t *until);

/* The Gregorian calendar; day 0 is 1970-01-01, and weekday 0 is Sunday. */
struct calendar_date {
    int year, month, day, weekday;
};
struct calendar_date calendar_date_of(int64_t day);
/* The day that contains `time`. */
static inline int64_t calendar_day_of(int64_t time)
{
    return time / TIMEZONE_DAY_S - (time % TIMEZONE_DAY_S < 0 ? 1 : 0);
}

#endif

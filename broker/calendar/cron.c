#include "broker/calendar/cron.h"

#include "broker/calendar/timezone.h"

#include <strings.h>

enum field { MINUTE, HOUR, DAY, MONTH, WEEKDAY, FIELDS };

#define ALL_HOURS ((UINT64_C(1) << 24) - 1)
/* February 29 on a given weekday can be 40 years away. */
#define SEARCH_DAYS (INT64_C(41) * 366)
/* No change of offset is larger. */
#define SHIFT_MAX_S (3 * TIMEZONE_DAY_S)

/* Compiled: expression and zone name (blobs), the masks (u64 each), either_day
 * (u8), and the zone. */
struct schedule {
    uint64_t masks[FIELDS]; /* bit N: the value N matches */
    bool either_day;
    struct timezone_rules zone;
};

/* ---- parsing */

static const struct field_syntax {
    unsigned min, max;
    const char *names; /* three letters each, from min on */
    const char *error;
} syntax[FIELDS] = {
    {0, 59, "", "invalid minute in the cron expression; use 0 to 59"},
    {0, 23, "", "invalid hour in the cron expression; use 0 to 23"},
    {1, 31, "", "invalid day of the month in the cron expression; use 1 to 31"},
    {1, 12, "janfebmaraprmayjunjulaugsepoctnovdec",
     "invalid month in the cron expression; use 1 to 12 or JAN to DEC"},
    {0, 7, "sunmontuewedthufrisat",
     "invalid weekday in the cron expression; use 0 to 7 or SUN to SAT"},
};

static bool skip(struct reader *r, char c)
{
    return reader_left(r) > 0 && r->p[0] == (uint8_t)c && reader_u8(r) != 0;
}

static unsigned parse_number(struct reader *r, unsigned min, unsigned max)
{
    const uint8_t *start = r->p;
    unsigned n = 0;
    while (!r->failed && n <= max && reader_left(r) > 0 && r->p[0] >= '0' &&
           r->p[0] <= '9') {
        n = n * 10 + (unsigned)(reader_u8(r) - '0');
    }
    r->failed |= r->p == start || n < min || n > max;
    return r->failed ? min : n;
}

static unsigned parse_value(struct reader *r, const struct field_syntax *f)
{
    for (size_t i = 0; reader_left(r) >= 3 && f->names[i] != '\0'; i += 3) {
        if (strncasecmp((const char *)r->p, f->names + i, 3) == 0) {
            (void)reader_bytes(r, 3);
            return f->min + (unsigned)(i / 3);
        }
    }
    return parse_number(r, f->min, f->max);
}

/* 0 if it is malformed. */
static uint64_t parse_field(struct bytes text, enum field field)
{
    const struct field_syntax *f = &syntax[field];
    struct reader r = reader_of(text);
    uint64_t mask = 0;
    do {
        unsigned first = f->min;
        unsigned last = f->max;
        bool single = false;
        if (!skip(&r, '*')) {
            first = parse_value(&r, f);
            single = !skip(&r, '-');
            last = single ? f->max : parse_value(&r, f);
        }
        if (field == WEEKDAY && last == 0 && first > 0) {
            last = 7; /* SAT-SUN */
        }
        bool stepped = skip(&r, '/');
        unsigned step = stepped ? parse_number(&r, 1, f->max + 1) : 1;
        last = single && !stepped ? first : last;
        r.failed |= first > last;
        for (unsigned v = first; v <= last; v += step) {
            mask |= UINT64_C(1) << (field == WEEKDAY ? v % 7 : v);
        }
    } while (skip(&r, ','));
    return reader_done(&r) ? mask : 0;
}

/* Returns how many words there are; stores the first FIELDS of them. */
static size_t split_words(struct bytes text, struct bytes words[FIELDS])
{
    size_t count = 0;
    size_t start = 0;
    for (size_t i = 0; i <= text.len; i++) {
        if (i < text.len && text.p[i] != ' ' && text.p[i] != '\t') {
            continue;
        }
        if (i > start && count++ < FIELDS) {
            words[count - 1] = bytes_of(text.p + start, i - start);
        }
        start = i + 1;
    }
    return count;
}

static struct bytes expand_shorthand(struct bytes word)
{
    static const char *const shorthands[][2] = {
        {"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},
        {"@midnight", "0 0 * * *"}, {"@weekly", "0 0 * * 0"},
        {"@monthly", "0 0 1 * *"},  {"@yearly", "0 0 1 1 *"},
        {"@annually", "0 0 1 1 *"}};
    for (size_t i = 0; i < sizeof(shorthands) / sizeof(*shorthands); i++) {
        if (bytes_equal_str(word, shorthands[i][0])) {
            return bytes_str(shorthands[i][1]);
        }
    }
    return word;
}

static const char *parse(struct schedule *s, struct bytes expression)
{
    struct bytes words[FIELDS] = {{0}};
    size_t count = split_words(expression, words);
    if (count == 1) {
        count = split_words(expand_shorthand(words[0]), words);
    }
    if (count != FIELDS) {
        return "a cron expression has five fields: minute, hour, day of the "
               "month, month and weekday";
    }
    for (int i = 0; i < FIELDS; i++) {
        if ((i == DAY || i == WEEKDAY) && bytes_equal_str(words[i], "?")) {
            words[i] = bytes_str("*"); /* as in Quartz and Spring */
        }
        s->masks[i] = parse_field(words[i], (enum field)i);
        if (s->masks[i] == 0) {
            return syntax[i].error;
        }
    }
    s->either_day = words[DAY].p[0] != '*' && words[WEEKDAY].p[0] != '*';
    return NULL;
}

const char *cron_compile(struct buf *out, struct bytes expression,
                         struct bytes zone, struct bytes tzif, uint64_t now_ms)
{
    struct schedule s = {0};
    const char *error = expression.len > CRON_EXPRESSION_MAX
                            ? "the cron expression is longer than 512 bytes"
                            : parse(&s, expression);
    if (error != NULL) {
        return error;
    }
    zone = zone.len > 0 ? zone : bytes_str("UTC");
    buf_clear(out);
    buf_add_blob(out, expression);
    buf_add_blob(out, zone);
    for (int i = 0; i < FIELDS; i++) {
        buf_add_u64(out, s.masks[i]);
    }
    buf_add_u8(out, s.either_day ? 1 : 0);
    if (bytes_equal_str(zone, "UTC")) {
        timezone_compile_utc(out);
    } else if (!timezone_compile(out, tzif,
                                 (int64_t)(now_ms / 1000) - SHIFT_MAX_S)) {
        return "unknown time zone; use an IANA name such as Europe/Berlin, and "
               "check that tzdata is installed on the node";
    }
    return cron_next(buf_bytes(out), now_ms) == 0
               ? "the cron expression names a date that does not exist"
               : NULL;
}

/* ---- evaluation */

struct cron_source cron_source(struct bytes compiled)
{
    struct reader r = reader_of(compiled);
    struct cron_source source = {.expression = reader_blob(&r)};
    source.zone = reader_blob(&r);
    return source;
}

static bool decode(struct schedule *s, struct bytes compiled)
{
    struct reader r = reader_of(compiled);
    (void)reader_blob(&r);
    (void)reader_blob(&r);
    for (int i = 0; i < FIELDS; i++) {
        s->masks[i] = reader_u64(&r);
    }
    s->either_day = reader_u8(&r) != 0;
    return !r.failed &&
           timezone_decode(&s->zone, reader_bytes(&r, reader_left(&r)));
}

static bool has(const struct schedule *s, enum field field, int64_t value)
{
    return (s->masks[field] >> value & 1U) != 0;
}

static bool matches_day(const struct schedule *s, int64_t day)
{
    struct calendar_date date = calendar_date_of(day);
    bool by_date = has(s, DAY, date.day);
    bool by_weekday = has(s, WEEKDAY, date.weekday);
    return has(s, MONTH, date.month) &&
           (s->either_day ? by_date || by_weekday : by_date && by_weekday);
}

/* The first matching local time after `after`; INT64_MAX if there is none. */
static int64_t next_local(const struct schedule *s, int64_t after)
{
    int64_t first_day = calendar_day_of(after);
    int64_t first_minute = (after - first_day * TIMEZONE_DAY_S) / 60 + 1;
    for (int64_t day = first_day; day < first_day + SEARCH_DAYS; day++) {
        if (!matches_day(s, day)) {
            continue;
        }
        for (int64_t m = day == first_day ? first_minute : 0;
             m < TIMEZONE_DAY_S / 60; m++) {
            if (has(s, HOUR, m / 60) && has(s, MINUTE, m % 60)) {
                return day * TIMEZONE_DAY_S + m * 60;
            }
        }
    }
    return INT64_MAX;
}

/* The latest local time that the clocks have shown up to `time`. */
static int64_t latest_local(const struct timezone_rules *zone, int64_t time)
{
    int64_t latest = INT64_MIN;
    for (int64_t t = time - SHIFT_MAX_S; t <= time;) {
        int32_t offset = timezone_offset(zone, t, &t);
        int64_t local = (t <= time ? t - 1 : time) + offset;
        latest = local > latest ? local : latest;
    }
    return latest;
}

uint64_t cron_next(struct bytes compiled, uint64_t after_ms)
{
    struct schedule s;
    int64_t after = (int64_t)(after_ms / 1000);
    if (after > TIMEZONE_TIME_MAX || !decode(&s, compiled)) {
        return 0;
    }
    bool hourly = s.masks[HOUR] == ALL_HOURS;
    int64_t until = 0;
    int32_t offset = timezone_offset(&s.zone, after, &until);
    int64_t local =
        next_local(&s, hourly ? after + offset : latest_local(&s.zone, after));
    while (local <= TIMEZONE_TIME_MAX && local - offset >= until) {
        int64_t change = until;
        int32_t before = offset;
        offset = timezone_offset(&s.zone, change, &until);
        if (local < change + offset) {
            return (uint64_t)change * 1000; /* the clocks skip it */
        }
        if (hourly && offset < before) {
            local = next_local(&s, change + offset - 1);
        }
    }
    return local <= TIMEZONE_TIME_MAX ? (uint64_t)(local - offset) * 1000 : 0;
}

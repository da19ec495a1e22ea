#include "broker/calendar/timezone.h"

#include <assert.h>
#include <ctype.h>

#define TRANSITION_SIZE 12u
#define HOUR_S          3600
#define OFFSET_MAX      (26 * HOUR_S)

/* ---- the calendar, counted in eras of 400 years that begin on March 1 */

#define ERA_DAYS  146097
#define EPOCH_DAY 719468 /* 1970-01-01, from 0000-03-01 */

static int weekday_of(int64_t day)
{
    return (int)((day % 7 + 11) % 7);
}

struct calendar_date calendar_date_of(int64_t day)
{
    assert(day > -EPOCH_DAY && day < INT32_MAX - EPOCH_DAY);
    int days = (int)day + EPOCH_DAY;
    int d = days % ERA_DAYS;
    int year = (d - d / 1460 + d / 36524 - d / 146096) / 365;
    int in_year = d - (365 * year + year / 4 - year / 100);
    int month = (5 * in_year + 2) / 153; /* from March */
    return (struct calendar_date){.year = days / ERA_DAYS * 400 + year +
                                          (month >= 10 ? 1 : 0),
                                  .month = month < 10 ? month + 3 : month - 9,
                                  .day = in_year - (153 * month + 2) / 5 + 1,
                                  .weekday = weekday_of(day)};
}

/* Month 13 is January of the next year. */
static int64_t first_day_of(int year, int month)
{
    int y = month <= 2 ? year - 1 : year;
    int in_year = (153 * (month <= 2 ? month + 9 : month - 3) + 2) / 5;
    return (int64_t)y * 365 + y / 4 - y / 100 + y / 400 + in_year - EPOCH_DAY;
}

/* ---- POSIX TZ strings, such as "CET-1CEST,M3.5.0,M10.5.0/3" */

static int peek(const struct reader *r)
{
    return !r->failed && reader_left(r) > 0 ? r->p[0] : 0;
}

static bool skip(struct reader *r, char c)
{
    return peek(r) == c && reader_u8(r) != 0;
}

static int parse_number(struct reader *r, int min, int max)
{
    int n = isdigit(peek(r)) ? 0 : max + 1;
    while (n <= max && isdigit(peek(r))) {
        n = n * 10 + (reader_u8(r) - '0');
    }
    r->failed |= n < min || n > max;
    return r->failed ? min : n;
}

static int parse_time(struct reader *r, int hours_max)
{
    bool negative = !skip(r, '+') && skip(r, '-');
    int seconds = parse_number(r, 0, hours_max) * HOUR_S;
    seconds += skip(r, ':') ? parse_number(r, 0, 59) * 60 : 0;
    seconds += skip(r, ':') ? parse_number(r, 0, 59) : 0;
    return negative ? -seconds : seconds;
}

static void skip_abbreviation(struct reader *r)
{
    bool quoted = skip(r, '<');
    while (!r->failed &&
           (quoted ? peek(r) != '>' : (unsigned)((peek(r) | 32) - 'a') < 26)) {
        (void)reader_u8(r);
    }
    r->failed |= quoted && !skip(r, '>');
}

static struct timezone_date parse_date(struct reader *r)
{
    struct timezone_date date = {.form = 'N'};
    r->failed |= !skip(r, ',');
    if (skip(r, 'M')) {
        date.form = 'M';
        date.month = parse_number(r, 1, 12);
        r->failed |= !skip(r, '.');
        date.week = parse_number(r, 1, 5);
        r->failed |= !skip(r, '.');
        date.day = parse_number(r, 0, 6);
    } else if (skip(r, 'J')) {
        date.form = 'J';
        date.day = parse_number(r, 1, 365);
    } else {
        date.day = parse_number(r, 0, 365);
    }
    date.time_s = skip(r, '/') ? parse_time(r, 167) : 2 * HOUR_S;
    return date;
}

static bool parse_footer(struct timezone_rules *z, struct bytes footer)
{
    struct reader r = reader_of(footer);
    if (footer.len == 0) {
        return true;
    }
    skip_abbreviation(&r);
    z->standard_offset = -parse_time(&r, 24);
    z->has_dst = reader_left(&r) > 0;
    if (z->has_dst) {
        skip_abbreviation(&r);
        z->dst_offset =
            peek(&r) == ',' ? z->standard_offset + HOUR_S : -parse_time(&r, 24);
        z->dst_start = parse_date(&r);
        z->dst_end = parse_date(&r);
    }
    return reader_done(&r);
}

/* ---- evaluation */

static bool is_offset(int32_t offset)
{
    return offset >= -OFFSET_MAX && offset <= OFFSET_MAX;
}

bool timezone_decode(struct timezone_rules *out, struct bytes compiled)
{
    struct reader r = reader_of(compiled);
    *out = (struct timezone_rules){.offset = (int32_t)reader_u32(&r)};
    uint64_t count = reader_uvarint(&r);
    bool valid = is_offset(out->offset) && count <= TIMEZONE_TRANSITIONS_MAX;
    out->transitions = reader_bytes(&r, valid ? count * TRANSITION_SIZE : 0);
    struct reader each = reader_of(out->transitions);
    int64_t previous = -TIMEZONE_TIME_MAX;
    while (valid && reader_left(&each) > 0) {
        int64_t time = (int64_t)reader_u64(&each);
        valid = time > previous && time <= TIMEZONE_TIME_MAX &&
                is_offset((int32_t)reader_u32(&each));
        previous = time;
    }
    return valid && !r.failed &&
           parse_footer(out, reader_bytes(&r, reader_left(&r)));
}

static int64_t local_time_of(const struct timezone_date *date, int year)
{
    int64_t day = first_day_of(year, 1) + date->day;
    if (date->form == 'J') { /* February 29 is never counted */
        day = date->day < 60 ? day - 1 : first_day_of(year, 3) + date->day - 60;
    } else if (date->form == 'M') {
        day = first_day_of(year, date->month);
        day += (date->day - weekday_of(day) + 7) % 7 + (date->week - 1) * 7;
        day -= day >= first_day_of(year, date->month + 1) ? 7 : 0;
    }
    return day * TIMEZONE_DAY_S + date->time_s;
}

static int32_t offset_by_rule(const struct timezone_rules *z, int64_t time,
                              int64_t *until)
{
    int year = calendar_date_of(calendar_day_of(time)).year;
    int64_t latest = INT64_MIN;
    int32_t offset = z->standard_offset;
    for (int y = year - 2; y <= year + 2; y++) {
        const int64_t changes[] = {
            local_time_of(&z->dst_start, y) - z->standard_offset,
            local_time_of(&z->dst_end, y) - z->dst_offset};
        for (int i = 0; i < 2; i++) {
            if (changes[i] > time) {
                *until = changes[i] < *until ? changes[i] : *until;
            } else if (changes[i] >= latest) {
                latest = changes[i];
                offset = i == 0 ? z->dst_offset : z->standard_offset;
            }
        }
    }
    return offset;
}

int32_t timezone_offset(const struct timezone_rules *z, int64_t time,
                        int64_t *until)
{
    int32_t offset = z->offset;
    struct reader r = reader_of(z->transitions);
    while (reader_left(&r) > 0) {
        *until = (int64_t)reader_u64(&r);
        if (*until > time) {
            return offset;
        }
        offset = (int32_t)reader_u32(&r);
    }
    *until = INT64_MAX;
    return z->has_dst ? offset_by_rule(z, time, until) : offset;
}

/* ---- TZif files */

#define TYPE_SIZE 6u

struct tzif_block {
    struct bytes times, indexes, types;
};

static struct tzif_block read_block(struct reader *r, size_t time_size)
{
    struct bytes header = reader_bytes(r, 20);
    size_t indicators = reader_u32(r);
    indicators += reader_u32(r);
    size_t leap_seconds = reader_u32(r);
    size_t times = reader_u32(r);
    size_t types = reader_u32(r);
    size_t abbreviations = reader_u32(r);
    r->failed = r->failed || memcmp(header.p, "TZif", 4) != 0 ||
                header.p[4] < '2' || leap_seconds != 0 || types == 0 ||
                times > TIMEZONE_FILE_MAX || types > TIMEZONE_FILE_MAX;
    struct tzif_block block;
    block.times = reader_bytes(r, times * time_size);
    block.indexes = reader_bytes(r, times);
    block.types = reader_bytes(r, types * TYPE_SIZE);
    (void)reader_bytes(r, abbreviations + indicators);
    return block;
}

static uint32_t offset_of(const struct tzif_block *block, size_t type,
                          struct reader *file)
{
    struct reader r = reader_of(block->types);
    (void)reader_bytes(&r, type * TYPE_SIZE);
    uint32_t offset = reader_u32(&r);
    file->failed |= r.failed;
    return offset;
}

bool timezone_compile(struct buf *out, struct bytes tzif, int64_t from)
{
    struct reader r = reader_of(tzif);
    (void)read_block(&r, 4); /* for readers of version 1 */
    struct tzif_block block = read_block(&r, 8);
    if (r.failed || !skip(&r, '\n') || reader_left(&r) == 0 ||
        r.end[-1] != '\n') {
        return false;
    }
    struct reader times = reader_of(block.times);
    size_t past = 0;
    while (past < block.indexes.len && (int64_t)reader_u64(&times) <= from) {
        past++;
    }
    size_t start = out->len;
    buf_add_u32(
        out, offset_of(&block, past == 0 ? 0 : block.indexes.p[past - 1], &r));
    buf_add_uvarint(out, block.indexes.len - past);
    for (size_t i = past; i < block.indexes.len; i++) {
        buf_add(out, block.times.p + i * 8, 8);
        buf_add_u32(out, offset_of(&block, block.indexes.p[i], &r));
    }
    buf_add(out, r.p, reader_left(&r) - 1);
    struct timezone_rules rules;
    return !r.failed && timezone_decode(&rules, bytes_of(out->data + start,
                                                         out->len - start));
}

void timezone_compile_utc(struct buf *out)
{
    buf_add_u32(out, 0);
    buf_add_uvarint(out, 0);
}

#include "broker/mqtt/schedule.h"

#include "base/units.h"

#include <assert.h>
#include <string.h>

#define DIGITS_MAX      10u
#define MS_DIGITS_MAX   12u
#define PROPERTY_PREFIX "delayed-"

static_assert(TOPIC_DELAY_MAX_MS <= 999999999999u,
              "every delay can be written in milliseconds");

enum word {
    WORD_ID,
    WORD_EVERY,
    WORD_TIMES,
    WORD_UNTIL,
    WORD_ONCE,
    WORD_CRON,
    WORD_TIMEZONE,
    WORDS
};

static const char *const word_names[WORDS] = {
    "id", "every", "times", "until", "once", "cron", "timezone"};

/* WORDS when it is none. */
static enum word word_of(struct bytes name)
{
    unsigned word = 0;
    while (word < WORDS && !bytes_equal_str(name, word_names[word])) {
        word++;
    }
    return (enum word)word;
}

bool schedule_id_valid(struct bytes id)
{
    for (size_t i = 0; i < id.len && i < SCHEDULE_ID_MAX; i++) {
        uint8_t c = id.p[i];
        if (c == '\0' || c == '/' || c == ';' || c == '+' || c == '#') {
            return false;
        }
    }
    return id.len > 0 && id.len <= SCHEDULE_ID_MAX;
}

/* 0 when it is no number from 1 to max. */
static uint64_t parse_number(struct bytes s, size_t digits_max, uint64_t max)
{
    uint64_t n = 0;
    if (s.len > digits_max) {
        return 0;
    }
    for (size_t i = 0; i < s.len; i++) {
        if (s.p[i] < '0' || s.p[i] > '9') {
            return 0;
        }
        n = n * 10 + (uint64_t)(s.p[i] - '0');
    }
    return n <= max ? n : 0;
}

static struct bytes read_range(struct reader *r, uint8_t first, uint8_t last)
{
    size_t len = 0;
    while (len < reader_left(r) && r->p[len] >= first && r->p[len] <= last) {
        len++;
    }
    return reader_bytes(r, len);
}

bool schedule_parse_duration(struct bytes text, uint64_t *out_ms)
{
    struct reader r = reader_of(text);
    uint64_t previous = 7 * UNITS_DAY_MS + 1;
    *out_ms = 0;
    while (reader_left(&r) > 0) {
        struct bytes digits = read_range(&r, '0', '9');
        uint64_t unit = digits.len == text.len
                            ? 1000
                            : units_duration_factor(read_range(&r, 'a', 'z'));
        size_t digits_max = unit == 1 ? MS_DIGITS_MAX : DIGITS_MAX;
        if (digits.len == 0 || digits.len > digits_max || unit == 0 ||
            unit >= previous) {
            return false;
        }
        /* The largest numbers of all units add up to less than 2^63. */
        *out_ms += parse_number(digits, digits_max, UINT64_MAX) * unit;
        previous = unit;
    }
    return text.len > 0;
}

static bool take_every(struct topic_publish *out, struct bytes value)
{
    uint64_t ms = 0;
    if (!schedule_parse_duration(value, &ms) || ms == 0 || ms % 1000 != 0 ||
        ms > TOPIC_DELAY_MAX_MS) {
        return false;
    }
    bool agrees = out->every_s == 0 || out->every_s == ms / 1000;
    out->every_s = (uint32_t)(ms / 1000);
    return agrees;
}

static bool take_id(struct topic_publish *out, struct bytes id)
{
    bool agrees = out->id.len == 0 || bytes_equal(out->id, id);
    out->id = id;
    return agrees && schedule_id_valid(id);
}

/* What is not known yet is 0. */
static bool take_u32(uint32_t *out, struct bytes value, uint64_t max)
{
    uint32_t n = (uint32_t)parse_number(value, DIGITS_MAX, max);
    bool agrees = *out == 0 || *out == n;
    *out = n;
    return agrees && n > 0;
}

static bool take_until(struct topic_publish *out, struct bytes value)
{
    uint64_t ms = parse_number(value, DIGITS_MAX, UINT64_MAX) * 1000;
    bool agrees = out->until_ms == 0 || out->until_ms == ms;
    out->until_ms = ms;
    return agrees && ms > 0;
}

static bool take_once(struct topic_publish *out, struct bytes value)
{
    bool agrees = !out->once;
    out->once = bytes_equal_str(value, "true");
    out->reuse = bytes_equal_str(value, "false");
    return out->once || (agrees && out->reuse);
}

static bool take_text(struct bytes *out, struct bytes value)
{
    bool agrees = out->len == 0 || bytes_equal(*out, value);
    *out = value;
    return agrees && value.len > 0;
}

static bool take_word(struct topic_publish *out, enum word word,
                      struct bytes value)
{
    switch (word) {
    case WORD_ID:
        return take_id(out, value);
    case WORD_EVERY:
        return take_every(out, value);
    case WORD_TIMES:
        return take_u32(&out->times, value, UINT32_MAX);
    case WORD_UNTIL:
        return take_until(out, value);
    case WORD_ONCE:
        return take_once(out, value);
    case WORD_CRON:
        return take_text(&out->cron, value);
    case WORD_TIMEZONE:
        return take_text(&out->timezone, value);
    case WORDS:
        break;
    }
    return false;
}

/* An end without a repetition is a mistake that its maker should hear of. */
static bool is_complete(const struct topic_publish *t)
{
    if (t->once && t->id.len == 0) {
        return false;
    }
    if (t->cron.len > 0) {
        return t->every_s == 0;
    }
    return t->timezone.len == 0 &&
           (t->every_s > 0 || (t->times == 0 && t->until_ms == 0));
}

/* The part before the first `c`, which *rest is behind; all of it, and false,
 * when there is none. */
static bool split_at(struct bytes s, char c, struct bytes *first,
                     struct bytes *rest)
{
    const uint8_t *at = s.len > 0 ? memchr(s.p, c, s.len) : NULL;
    size_t len = at == NULL ? s.len : (size_t)(at - s.p);
    *first = bytes_of(s.p, len);
    *rest = at == NULL ? (struct bytes){0} : bytes_of(at + 1, s.len - len - 1);
    return at != NULL;
}

bool schedule_take_words(struct topic_publish *out, struct bytes words)
{
    unsigned seen = 0;
    bool more = true;
    while (more) {
        struct bytes one;
        struct bytes name;
        struct bytes value;
        more = split_at(words, ';', &one, &words);
        bool has_value = split_at(one, '=', &name, &value);
        enum word word = word_of(name);
        if (!has_value && word == WORD_ONCE) {
            value = bytes_str("true");
        }
        if (word >= WORD_CRON || (seen >> word & 1u) != 0 ||
            !take_word(out, word, value)) {
            return false;
        }
        seen |= 1u << word;
    }
    return is_complete(out);
}

bool schedule_is_too_old(uint64_t due_ms, bool repeats, uint64_t now_ms)
{
    return due_ms < now_ms && now_ms - due_ms > SCHEDULE_PAST_MS &&
           (!repeats || due_ms <= TOPIC_DELAY_MAX_MS);
}

const char *schedule_check_time(const struct topic_publish *t,
                                struct bytes payload, uint64_t now_ms)
{
    bool repeats = t->every_s != 0 || t->cron.len > 0;
    if (!t->absolute || schedule_cancels(t, payload) ||
        !schedule_is_too_old(t->delay, repeats, now_ms)) {
        return NULL;
    }
    return "a delay of 42949670 or more is read as a UNIX time, and this one "
           "is more than a year in the past; for a long delay, give the UNIX "
           "time at which it ends";
}

/* ---- user properties */

/* Which word a property is; WORDS: none. */
static enum word word_of_property(const struct property *p)
{
    const size_t prefix = sizeof(PROPERTY_PREFIX) - 1;
    if (p->id != PROPERTY_USER || p->value.len <= prefix ||
        memcmp(p->value.p, PROPERTY_PREFIX, prefix) != 0) {
        return WORDS;
    }
    return word_of(bytes_of(p->value.p + prefix, p->value.len - prefix));
}

bool schedule_take_properties(struct topic_publish *out,
                              const struct properties *p)
{
    if (!property_has(p, PROPERTY_USER)) {
        return true;
    }
    struct reader r = reader_of(p->raw);
    struct property one;
    while (property_next(&r, &one)) {
        enum word word = word_of_property(&one);
        if (word != WORDS && !take_word(out, word, one.pair)) {
            return false;
        }
    }
    return is_complete(out);
}

void schedule_strip_properties(struct buf *list)
{
    struct reader r = reader_of(buf_bytes(list));
    struct property one;
    size_t kept = 0;
    while (property_next(&r, &one)) {
        if (word_of_property(&one) == WORDS) {
            memmove(list->data + kept, one.raw.p, one.raw.len);
            kept += one.raw.len;
        }
    }
    list->len = kept;
}

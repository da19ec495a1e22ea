#include "broker/mqtt/topic.h"

#include "base/utf8.h"
#include "broker/mqtt/packet.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/schedule.h"

#include <assert.h>
#include <string.h>

/* ---- characters, eight at a time where they are ASCII */

#define ONES  UINT64_C(0x0101010101010101)
#define HIGHS UINT64_C(0x8080808080808080)

static inline uint64_t load_word(const uint8_t *p)
{
    uint64_t w = 0;
    memcpy(&w, p, sizeof w);
    return w;
}

/* Not zero if some byte of `w` is zero; among bytes below 0x80 exact. */
static inline uint64_t has_zero(uint64_t w)
{
    return (w - ONES) & ~w & HIGHS;
}

bool utf8_valid(struct bytes s)
{
    size_t i = 0;
    while (i < s.len) {
        while (s.len - i >= 8) {
            uint64_t w = load_word(s.p + i);
            if ((w & HIGHS) != 0 || has_zero(w) != 0) {
                break;
            }
            i += 8;
        }
        if (i == s.len) {
            return true;
        }
        if (s.p[i] > 0 && s.p[i] < 0x80) {
            i++;
            continue;
        }
        size_t size = utf8_character(s.p + i, s.len - i);
        if (size <= 1) { /* malformed, or U+0000 */
            return false;
        }
        i += size;
    }
    return true;
}

/* ---- names and filters */

static bool has_char(struct bytes s, char c)
{
    return s.len > 0 && memchr(s.p, c, s.len) != NULL;
}

size_t topic_levels(struct bytes s)
{
    size_t levels = 1;
    for (size_t i = 0; i < s.len; i++) {
        levels += s.p[i] == '/';
    }
    return levels;
}

static bool level_count_valid(struct bytes s)
{
    /* What is shorter has no more. */
    return s.len < PACKET_TOPIC_LEVELS_MAX ||
           topic_levels(s) <= PACKET_TOPIC_LEVELS_MAX;
}

bool topic_name_valid(struct bytes topic)
{
    return topic.len >= 1 && topic.len <= UINT16_MAX && !has_char(topic, '+') &&
           !has_char(topic, '#') && level_count_valid(topic);
}

/* Not zero if a byte is NUL, a wildcard or not ASCII. '#' and '+' differ in one
 * bit, which is masked. */
static_assert(('#' ^ '+') == 0x08, "one test for both wildcards");
static inline uint64_t has_special(uint64_t w)
{
    uint64_t wildcards = (w | ONES * 0x08) ^ ONES * '+';
    return (w & HIGHS) | has_zero(w) | has_zero(wildcards);
}

/* 1 to 7 bytes as a word; some stand in it twice. */
static inline uint64_t load_short(const uint8_t *p, size_t len)
{
    if (len >= 4) {
        uint32_t first = 0;
        uint32_t last = 0;
        memcpy(&first, p, 4);
        memcpy(&last, p + len - 4, 4);
        return (uint64_t)last << 32 | first;
    }
    uint64_t few =
        (uint64_t)p[0] | (uint64_t)p[len / 2] << 8 | (uint64_t)p[len - 1] << 16;
    return few * (1 | UINT64_C(1) << 24) | (uint64_t)p[0] << 48 |
           (uint64_t)p[0] << 56;
}

/* Only ASCII without NUL and wildcards? Not empty. */
static bool is_plain(struct bytes s)
{
    if (s.len < 8) {
        return has_special(load_short(s.p, s.len)) == 0;
    }
    size_t last = s.len - 8;
    for (size_t i = 0; i < last; i += 8) {
        if (has_special(load_word(s.p + i)) != 0) {
            return false;
        }
    }
    return has_special(load_word(s.p + last)) == 0;
}

int topic_name_check(struct bytes topic)
{
    bool valid = topic.len >= 1 && topic.len <= UINT16_MAX;
    if (valid && is_plain(topic)) {
        valid = level_count_valid(topic);
    } else if (!utf8_valid(topic)) {
        return -REASON_MALFORMED_PACKET;
    } else {
        valid = topic_name_valid(topic);
    }
    return valid ? 0 : -REASON_TOPIC_NAME_INVALID;
}

bool topic_filter_valid(struct bytes filter)
{
    if (filter.len < 1 || filter.len > UINT16_MAX ||
        !level_count_valid(filter)) {
        return false;
    }
    for (size_t i = 0; i < filter.len; i++) {
        uint8_t c = filter.p[i];
        if (c != '+' && c != '#') {
            continue;
        }
        bool last = i + 1 == filter.len;
        bool first_of_level = i == 0 || filter.p[i - 1] == '/';
        bool last_of_level = last || filter.p[i + 1] == '/';
        /* [MQTT-4.7.1-1] [MQTT-4.7.1-2] */
        if (!first_of_level || !last_of_level || (c == '#' && !last)) {
            return false;
        }
    }
    return true;
}

/* Two cursors of the matcher, both at the beginning of a level. */
struct match {
    const uint8_t *f;
    const uint8_t *f_end;
    const uint8_t *t;
    const uint8_t *t_end;
};

/* Steps over one level as far as it agrees. */
static void match_level(struct match *m)
{
    if (m->f < m->f_end && *m->f == '+') {
        m->f++;
        while (m->t < m->t_end && *m->t != '/') {
            m->t++;
        }
        return;
    }
    while (m->f < m->f_end && m->t < m->t_end && *m->f == *m->t &&
           *m->f != '/') {
        m->f++;
        m->t++;
    }
}

/* With the topic at its end: "a/#" matches its parent "a" too (§4.7.1.2). */
static bool match_rest(const struct match *m)
{
    return bytes_equal_str(bytes_of(m->f, (size_t)(m->f_end - m->f)), "/#") ||
           m->f == m->f_end;
}

bool topic_matches(struct bytes filter, struct bytes topic)
{
    if (filter.len == 0 || topic.len == 0) {
        return false;
    }
    struct match m = {filter.p, filter.p + filter.len, topic.p,
                      topic.p + topic.len};
    if (*m.t == '$' && (*m.f == '+' || *m.f == '#')) {
        return false; /* [MQTT-4.7.2-1] */
    }
    for (;;) {
        if (m.f < m.f_end && *m.f == '#') {
            return true;
        }
        match_level(&m);
        if (m.t == m.t_end) {
            return match_rest(&m);
        }
        if (m.f == m.f_end || *m.f != '/' || *m.t != '/') {
            return false;
        }
        m.f++;
        m.t++;
    }
}

/* ---- topic forms */

/* Is `name` the whole first level? */
static bool first_level_is(struct bytes s, const char *name)
{
    size_t len = strlen(name);
    return s.len >= len && memcmp(s.p, name, len) == 0 &&
           (s.len == len || s.p[len] == '/');
}

/* Everything behind the first `n` bytes; n <= s.len. */
static struct bytes skip(struct bytes s, size_t n)
{
    return bytes_of(s.p + n, s.len - n);
}

/* The length of the part before the first '/', or s.len. */
static size_t level_len(struct bytes s)
{
    const uint8_t *slash = s.len > 0 ? memchr(s.p, '/', s.len) : NULL;
    return slash == NULL ? s.len : (size_t)(slash - s.p);
}

static bool has_special_form(struct bytes s)
{
    return first_level_is(s, "$share") || first_level_is(s, "$queue") ||
           first_level_is(s, "$delayed");
}

/* Takes "<name>/<rest>" apart at its first '/'; false without one. */
static bool split_first(struct bytes s, struct bytes *name, struct bytes *rest)
{
    size_t len = level_len(s);
    if (len == s.len) {
        return false;
    }
    *name = bytes_of(s.p, len);
    *rest = skip(s, len + 1);
    return true;
}

int topic_filter_parse(struct topic_filter *out, struct bytes full)
{
    *out = (struct topic_filter){.full = full, .filter = full};
    bool shared = first_level_is(full, "$share");
    if (shared || first_level_is(full, "$queue")) {
        struct bytes rest = {0};
        if (!split_first(full, &out->group, &rest)) {
            return -REASON_TOPIC_FILTER_INVALID;
        }
        /* [MQTT-4.8.2-1] [MQTT-4.8.2-2] */
        if (shared &&
            (!split_first(rest, &out->group, &rest) || out->group.len == 0 ||
             has_char(out->group, '+') || has_char(out->group, '#'))) {
            return -REASON_TOPIC_FILTER_INVALID;
        }
        out->filter = rest;
        if (has_special_form(rest)) {
            return -REASON_TOPIC_FILTER_INVALID;
        }
    }
    bool valid = full.len <= UINT16_MAX && topic_filter_valid(out->filter);
    return valid ? 0 : -REASON_TOPIC_FILTER_INVALID;
}

bool topic_filter_joins(const struct topic_filter *t)
{
    return t->group.len > 0 || first_level_is(t->filter, "$stream");
}

static_assert((TOPIC_DELAY_ABSOLUTE_FROM - 1) * 1000 <= TOPIC_DELAY_MAX_MS,
              "the largest number of seconds is within the limit");

/* A duration or a UNIX time, and after a ';' the schedule's parameters.
 * Returns NULL, or the error. */
static const char *parse_delay(struct bytes s, struct topic_publish *out)
{
    const uint8_t *end = s.len > 0 ? memchr(s.p, ';', s.len) : NULL;
    size_t len = end != NULL ? (size_t)(end - s.p) : s.len;
    if (!schedule_parse_duration(bytes_of(s.p, len), &out->delay)) {
        return "invalid delay; use whole seconds or units without a sign, "
               "such as 900 or 15m, or 1500ms; seconds have at most 10 digits";
    }
    bool has_unit = s.p[len - 1] > '9';
    out->absolute = !has_unit && out->delay >= TOPIC_DELAY_ABSOLUTE_FROM * 1000;
    if (!out->absolute && out->delay > TOPIC_DELAY_MAX_MS) {
        return "the delay is longer than ten years";
    }
    if (end == NULL || schedule_take_words(out, skip(s, len + 1))) {
        return NULL;
    }
    return out->id.p != NULL && !schedule_id_valid(out->id)
               ? "invalid id; a name has 1 to 64 bytes, and none of /;+#"
               : "invalid parameter after the delay; give each at most once: "
                 "id=NAME, once (needs id), every=SECONDS, times=N and "
                 "until=UNIX-TIME (both need every)";
}

bool topic_is_system(struct bytes topic)
{
    return first_level_is(topic, "$SYS");
}

bool topic_starts_with(struct bytes topic, const char *level)
{
    return first_level_is(topic, level);
}

bool topic_is_event(struct bytes topic)
{
    return first_level_is(topic, "$events");
}

bool topic_is_brokers(struct bytes topic)
{
    return topic.len > 0 && topic.p[0] == '$' &&
           (topic_is_event(topic) || first_level_is(topic, "$stream"));
}

static bool is_reserved(struct bytes topic)
{
    return first_level_is(topic, "$share") || first_level_is(topic, "$queue") ||
           topic_is_system(topic);
}

/* Returns NULL, or the error. */
static const char *parse_delayed(struct topic_publish *out, struct bytes topic)
{
    struct bytes delay = {0};
    struct bytes rest = {0};
    if (!split_first(topic, &delay, &rest) ||
        !split_first(rest, &delay, &rest) || rest.len == 0) {
        return "the delay or the topic is missing; use $delayed/DELAY/TOPIC";
    }
    const char *error = parse_delay(delay, out);
    if (error != NULL) {
        return error;
    }
    if (!topic_name_valid(rest) || is_reserved(rest) ||
        first_level_is(rest, "$delayed")) {
        return "the topic after the delay must have no wildcard, and must not "
               "begin with $queue, $share, $delayed or $SYS";
    }
    out->kind = TOPIC_DELAYED;
    out->topic = rest;
    return NULL;
}

int topic_publish_parse(struct topic_publish *out, struct bytes topic)
{
    *out = (struct topic_publish){.kind = TOPIC_PLAIN, .topic = topic};
    if (topic.len == 0) {
        return -REASON_TOPIC_NAME_INVALID;
    }
    if (topic.p[0] != '$') {
        return 0;
    }
    if (is_reserved(topic)) {
        out->kind = TOPIC_RESERVED;
        return 0;
    }
    if (!first_level_is(topic, "$delayed")) {
        return 0;
    }
    return parse_delayed(out, topic) == NULL ? 0 : -REASON_TOPIC_NAME_INVALID;
}

const char *topic_delayed_error(struct bytes topic)
{
    struct topic_publish parsed = {0};
    return first_level_is(topic, "$delayed") ? parse_delayed(&parsed, topic)
                                             : NULL;
}

struct bytes topic_intended(struct bytes topic)
{
    const struct bytes none = {0};
    struct bytes rest = topic;
    while (has_special_form(rest)) {
        bool has_argument = !first_level_is(rest, "$queue");
        struct bytes level;
        if (!split_first(rest, &level, &rest) ||
            (has_argument && !split_first(rest, &level, &rest))) {
            return none;
        }
    }
    return rest.len > 0 && rest.len < topic.len && rest.p[0] != '$' ? rest
                                                                    : none;
}

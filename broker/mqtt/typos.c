#include "broker/mqtt/typos.h"

#include "base/units.h"
#include "broker/mqtt/schedule.h"

#include <ctype.h>
#include <string.h>

/* A larger UNIX time has more than ten digits, and counts milliseconds. */
#define UNIX_SECONDS_MAX UINT64_C(9999999999)

bool typo_matches(struct bytes text, const char *name)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.p[i] == '-' || text.p[i] == '_') {
            continue;
        }
        name += *name == '-';
        if (*name == '\0' || tolower(text.p[i]) != *name) {
            return false;
        }
        name++;
    }
    return *name == '\0';
}

/* Returns the bytes before the first separator, or all, and advances `rest`. */
static struct bytes next_field(struct bytes *rest, char separator)
{
    struct bytes field = *rest;
    const uint8_t *end =
        field.len > 0 ? memchr(field.p, separator, field.len) : NULL;
    if (end == NULL) {
        *rest = (struct bytes){0};
        return field;
    }
    field.len = (size_t)(end - field.p);
    *rest = bytes_of(end + 1, rest->len - field.len - 1);
    return field;
}

/* Also reads "15 min", "900.0", "-5" and UNIX times in milliseconds. */
static struct typo_schedule read_delay(struct bytes text)
{
    bool negative = text.len > 0 && text.p[0] == '-';
    text = negative ? bytes_of(text.p + 1, text.len - 1) : text;
    char error[UNITS_ERROR_SIZE];
    uint64_t ms = 0;
    if (text.len == 0 || units_parse_duration(text, 1000, &ms, error) != 0) {
        return (struct typo_schedule){.unreadable = true};
    }
    ms = negative ? 0 : ms;
    bool absolute =
        isdigit(text.p[text.len - 1]) && ms >= TOPIC_DELAY_ABSOLUTE_FROM * 1000;
    if (absolute && ms / 1000 > UNIX_SECONDS_MAX) {
        ms /= 1000;
    }
    if (ms > (absolute ? UNIX_SECONDS_MAX * 1000 : TOPIC_DELAY_MAX_MS)) {
        return (struct typo_schedule){.unreadable = true};
    }
    return (struct typo_schedule){.delay = ms, .absolute = absolute};
}

static struct typo_schedule read_first_level(struct bytes topic)
{
    struct bytes level = next_field(&topic, '/');
    if (topic.len == 0) { /* the level may be truncated */
        return (struct typo_schedule){.unreadable = true};
    }
    struct bytes fields = level;
    struct typo_schedule out = read_delay(next_field(&fields, ';'));
    while (level.len > 0) {
        struct bytes value = next_field(&level, ';');
        struct bytes name = next_field(&value, '=');
        if (typo_matches(name, "cron")) {
            out = (struct typo_schedule){.unreadable = true, .id = out.id};
        } else if (out.id.len == 0 && typo_matches(name, "id") &&
                   schedule_id_valid(value)) {
            out.id = value;
        }
    }
    return out;
}

bool typo_resembles_delayed(struct bytes topic)
{
    struct bytes prefix = next_field(&topic, '/');
    if (typo_matches(prefix, "$delay") || typo_matches(prefix, "$delayed")) {
        return true;
    }
    /* Every message without a subscriber comes here. */
    if (topic.len == 0 || memchr(topic.p, ';', topic.len) == NULL) {
        return false;
    }
    const struct typo_schedule schedule = read_first_level(topic);
    return schedule.delay > 0 && schedule.id.len > 0;
}

struct typo_schedule typo_read_schedule(struct bytes topic)
{
    while (topic.len > 0) {
        struct bytes prefix = next_field(&topic, '/');
        if (bytes_equal_str(prefix, "$delayed")) {
            return read_first_level(topic);
        }
        if (bytes_equal_str(prefix, "$share")) {
            (void)next_field(&topic, '/');
        } else if (!bytes_equal_str(prefix, "$queue")) {
            break;
        }
    }
    return (struct typo_schedule){0};
}

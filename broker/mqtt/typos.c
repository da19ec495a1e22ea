#include "broker/mqtt/typos.h"

#include "broker/mqtt/schedule.h"

#include <ctype.h>
#include <string.h>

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

static struct topic_publish read_second_level(struct bytes topic)
{
    struct topic_publish out = {0};
    (void)next_field(&topic, '/');
    struct bytes level = next_field(&topic, '/');
    if (topic.len == 0) { /* the level may be truncated */
        return out;
    }
    struct bytes fields = level;
    if (!topic_parse_delay(next_field(&fields, ';'), &out)) {
        out = (struct topic_publish){0};
    }
    while (level.len > 0 && out.id.len == 0) {
        struct bytes value = next_field(&level, ';');
        if (typo_matches(next_field(&value, '='), "id") &&
            schedule_id_valid(value)) {
            out.id = value;
        }
    }
    return out;
}

bool typo_resembles_delayed(struct bytes topic)
{
    struct bytes rest = topic;
    struct bytes prefix = next_field(&rest, '/');
    if (typo_matches(prefix, "$delay") || typo_matches(prefix, "$delayed")) {
        return true;
    }
    const struct topic_publish schedule = read_second_level(topic);
    return schedule.delay > 0 && schedule.id.len > 0;
}

struct topic_publish typo_read_schedule(struct bytes topic)
{
    return topic_starts_with(topic, "$delayed") ? read_second_level(topic)
                                                : (struct topic_publish){0};
}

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
    struct bytes level = next_field(&topic, '/');
    struct bytes delay = next_field(&level, ';');
    struct topic_publish parsed = {0};
    return topic.len > 0 && level.len > 0 &&
           schedule_parse_duration(delay, &parsed.delay) && parsed.delay > 0 &&
           schedule_take_words(&parsed, level) && parsed.id.len > 0;
}

static bool contains(struct bytes text, const char *part)
{
    return memmem(text.p, text.len, part, strlen(part)) != NULL;
}

bool typo_splits_name(const struct topic_publish *parsed)
{
    return parsed->kind == TOPIC_DELAYED && parsed->id.len > 0 &&
           !parsed->once &&
           (contains(parsed->topic, ";once/") ||
            contains(parsed->topic, ";once;"));
}

/* Topic names and filters (MQTT 5.0 §4.7, §4.8), and Avocet's topic forms
 * $share/<group>/<filter>, $queue/<filter>, $delayed/<N>/<topic> (what may
 * stand behind <N>: schedule.h). Pure. */
#ifndef BROKER_MQTT_TOPIC_H
#define BROKER_MQTT_TOPIC_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

/* Well-formed UTF-8 as §1.5.4 wants it: no surrogates, no overlong forms, no
 * U+0000, nothing above U+10FFFF. */
bool utf8_valid(struct bytes s);

/* A topic *name*: 1..65535 bytes, no wildcard, at most
 * PACKET_TOPIC_LEVELS_MAX levels. UTF-8 is the decoder's check. */
bool topic_name_valid(struct bytes topic);

/* What a decoder checks of a topic name in one pass: 0, or minus
 * REASON_MALFORMED_PACKET (utf8_valid) or minus REASON_TOPIC_NAME_INVALID
 * (topic_name_valid). */
int topic_name_check(struct bytes topic);

/* A plain filter (no $share): wildcards whole-level, '#' last. */
bool topic_filter_valid(struct bytes filter);

/* Naive matcher, the reference for the index: '#' and '+' in first place do
 * not match a topic that starts with '$' [MQTT-4.7.2-1]. */
bool topic_matches(struct bytes filter, struct bytes topic);

/* A subscription's full string taken apart. `$queue/f` has the group "$queue".
 */
struct topic_filter {
    struct bytes full;   /* as subscribed; the subscription's name */
    struct bytes group;  /* empty: not shared */
    struct bytes filter; /* what topics are matched against */
};
/* Returns 0 or minus REASON_TOPIC_FILTER_INVALID. Nested $share/$queue/
 * $delayed inside a shared filter is refused. */
int topic_filter_parse(struct topic_filter *out, struct bytes full);
/* Does it join a group, instead of matching topics itself? A plain subscription
 * of a stream (stream_filter.h) joins a private one. */
bool topic_filter_joins(const struct topic_filter *t);

/* What a publish topic asks for. */
enum topic_kind {
    TOPIC_PLAIN,
    TOPIC_DELAYED,  /* $delayed/N/topic */
    TOPIC_RESERVED, /* $share, $queue, $SYS …: refused for clients */
};
struct topic_publish {
    enum topic_kind kind;
    struct bytes topic; /* the real topic */
    uint64_t delay;     /* ms from acceptance (0: at once); or, if absolute,
                           UNIX ms, which may lie in the past or far away */
    bool absolute;
    /* Of a delayed one, all optional: */
    struct bytes id;   /* its name: the next message of the same user with this
                          name takes its place; an empty one cancels it */
    bool once;         /* no effect if its name has ended */
    bool reuse;        /* once=false: it may set a settled name again */
    uint32_t every_s;  /* published again and again, this long apart */
    uint32_t times;    /* how often in all; 0: no end */
    uint64_t until_ms; /* UNIX time after which it ends; 0: none */
    struct bytes cron,
        timezone; /* instead of every_s; as broker/calendar/cron.h has them */
};
/* N is a duration, as schedule_parse_duration() reads it. Without a
 * unit N >= 42949670 is a UNIX time in seconds (EMQX's rule). No relative delay
 * can exceed TOPIC_DELAY_MAX_MS, ten years. */
#define TOPIC_DELAY_MAX_MS        (10ull * 366 * 24 * 3600 * 1000)
#define TOPIC_DELAY_ABSOLUTE_FROM 42949670ull
/* Returns 0 or minus REASON_TOPIC_NAME_INVALID (a malformed $delayed: not
 * digits, too many, a wrong schedule, no topic, nested, wildcard, a reserved
 * target). */
int topic_publish_parse(struct topic_publish *out, struct bytes topic);
/* Why topic_publish_parse() refuses this $delayed topic, as static text for the
 * publisher. NULL for a valid one, and for any other topic. */
const char *topic_delayed_error(struct bytes topic);
/* The topic after all prefixes $queue/, $share/NAME/ and $delayed/ANYTHING/.
 * Empty if there is no such prefix, or no topic, or it begins with '$'. */
struct bytes topic_intended(struct bytes topic);
/* $SYS or below it. */
bool topic_is_system(struct bytes topic);
/* Is `level` the whole first level of the topic? */
bool topic_starts_with(struct bytes topic, const char *level);
/* $events or below it. It is reserved from feature level 3 on, so
 * topic_publish_parse() cannot report it as such. */
bool topic_is_event(struct bytes topic);
/* The same for $events and $stream. */
bool topic_is_brokers(struct bytes topic);
/* Levels of a name or filter; at least 1. */
size_t topic_levels(struct bytes s);

#endif

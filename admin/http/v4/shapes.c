#include "admin/http/v4/shapes.h"

#include "admin/http/core/request.h"
#include "admin/http/validate/validate_common.h"
#include "base/clock.h"
#include "broker/mqtt/topic.h"

#include <assert.h>
#include <time.h>

#define MESSAGES_MAX 1000u

/* ---- requests */

static struct bytes next_topic(struct bytes *list)
{
    const uint8_t *comma = memchr(list->p, ',', list->len);
    size_t len = comma == NULL ? list->len : (size_t)(comma - list->p);
    struct bytes topic = bytes_of(list->p, len);
    len += comma != NULL;
    *list = bytes_of(list->p + len, list->len - len);
    while (topic.len > 0 && topic.p[0] == ' ') {
        topic = bytes_of(topic.p + 1, topic.len - 1);
    }
    return topic;
}

static void move_user_properties(json_t *message)
{
    json_t *pairs = json_object_get(message, "user_properties");
    json_t *properties = json_object_get(message, "properties");
    if (!json_is_object(pairs)) {
        return;
    }
    if (properties == NULL || json_is_null(properties)) {
        properties = json_object();
        json_object_set_new(message, "properties", properties);
    }
    /* Otherwise it stays, and validation refuses it. */
    if (json_object_get(properties, "user_properties") == NULL &&
        json_object_set(properties, "user_properties", pairs) == 0) {
        json_object_del(message, "user_properties");
    }
}

/* EMQX 4 ignores clientId and client_id. The validator would refuse them as
 * misspellings of clientid, which has no effect either. */
static void remove_client_id_spellings(json_t *message)
{
    void *it = json_object_iter(message);
    while (it != NULL) {
        const char *name = json_object_iter_key(it);
        it = json_object_iter_next(message, it);
        if (strcmp(name, "clientid") != 0 &&
            name_is_misspelling(bytes_str(name), bytes_str("clientid"))) {
            json_object_del(message, name);
        }
    }
}

/* The validator ignores timing fields beside a $delayed topic. So it gets one
 * of the listed topics, and a delayed one only if they all are. */
static json_t *representative_topic(const json_t *list)
{
    struct bytes topics =
        bytes_of(json_string_value(list), json_string_length(list));
    struct bytes topic = next_topic(&topics);
    while (topics.len > 0 && topic_starts_with(topic, "$delayed")) {
        topic = next_topic(&topics);
    }
    return json_stringn((const char *)topic.p, topic.len);
}

json_t *v4_take_topics(json_t *messages)
{
    json_t *lists = json_array();
    for (size_t i = 0; i < json_array_size(messages); i++) {
        json_t *message = json_array_get(messages, i);
        if (!json_is_object(message)) {
            json_decref(lists);
            return NULL;
        }
        move_user_properties(message);
        remove_client_id_spellings(message);
        if (json_get_bytes(message, "topics").len == 0) {
            json_array_append_new(lists, json_null());
            continue;
        }
        json_array_append(lists, json_object_get(message, "topics"));
        json_object_del(message, "topics");
        if (!json_is_string(json_object_get(message, "topic"))) {
            json_object_set_new(message, "topic",
                                representative_topic(json_array_get(lists, i)));
        }
    }
    return lists;
}

/* The copy has only the declared fields, and shares their values. */
static void add_copy(json_t *copies, json_t *fields, const json_t *message,
                     struct bytes topic)
{
    json_t *copy = json_object();
    for (void *it = json_object_iter(fields); it != NULL;
         it = json_object_iter_next(fields, it)) {
        const char *name = json_object_iter_key(it);
        json_t *value = json_object_get(message, name);
        if (value != NULL) {
            json_object_set(copy, name, value);
        }
    }
    json_object_set_new(copy, "topic", json_bytes(topic));
    json_array_append_new(copies, copy);
}

static bool add_copies(json_t *copies, json_t *fields, const json_t *message,
                       const json_t *list)
{
    struct bytes topics =
        bytes_of(json_string_value(list), json_string_length(list));
    struct bytes topic = json_get_bytes(message, "topic");
    bool topic_is_listed = topic.len == 0;
    while (topics.len > 0) {
        struct bytes next = next_topic(&topics);
        if (json_array_size(copies) >= MESSAGES_MAX) {
            return false;
        }
        topic_is_listed |= bytes_equal(next, topic);
        if (next.len > 0) {
            add_copy(copies, fields, message, next);
        }
    }
    if (!topic_is_listed) {
        add_copy(copies, fields, message, topic);
    }
    return true;
}

json_t *v4_expand_topics(const json_t *spec, const json_t *messages,
                         const json_t *lists)
{
    const json_t *schema =
        json_object_get(json_object_get(spec, "schemas"), "NewMessage");
    json_t *fields = json_object_get(schema, "properties");
    assert(fields != NULL);
    assert(json_array_size(lists) == json_array_size(messages));
    json_t *copies = json_array();
    for (size_t i = 0; i < json_array_size(messages); i++) {
        json_t *message = json_array_get(messages, i);
        const json_t *list = json_array_get(lists, i);
        if (json_is_null(list)) {
            json_array_append(copies, message);
        } else if (!add_copies(copies, fields, message, list)) {
            json_decref(copies);
            return NULL;
        }
    }
    return copies;
}

/* ---- responses */

/* Version 4 shows the server's local time, without a zone. */
static json_t *local_time(uint64_t unix_ms)
{
    char text[32];
    struct tm parts;
    time_t seconds = (time_t)(unix_ms / 1000);
    if (localtime_r(&seconds, &parts) == NULL ||
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &parts) == 0) {
        return json_null();
    }
    return json_string(text);
}

static void copy_field(json_t *row, const char *from, const char *to)
{
    json_t *value = json_object_get(row, from);
    if (value != NULL) {
        json_object_set(row, to, value);
    }
}

json_t *v4_client(json_t *row)
{
    static const char *const times[] = {"created_at", "connected_at",
                                        "disconnected_at"};
    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        uint64_t time_ms = 0;
        if (json_get_time(row, times[i], &time_ms) && time_ms != 0) {
            json_object_set_new(row, times[i], local_time(time_ms));
        }
    }
    copy_field(row, "inflight_cnt", "inflight");
    copy_field(row, "inflight_max", "max_inflight");
    copy_field(row, "mqueue_max", "max_mqueue");
    copy_field(row, "awaiting_rel_cnt", "awaiting_rel");
    return json_incref(row);
}

static json_t *uptime_text(const json_t *row)
{
    long long s = json_integer_value(json_object_get(row, "uptime")) / 1000;
    char text[96];
    size_t len = 0;
    const struct {
        long long seconds, count;
        const char *unit;
    } parts[] = {{86400, s / 86400, "days, "},
                 {3600, s / 3600 % 24, "hours, "},
                 {60, s / 60 % 60, "minutes, "},
                 {0, s % 60, "seconds"}};
    text[0] = '\0';
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        if (s >= parts[i].seconds) {
            len += (size_t)snprintf(text + len, sizeof text - len, "%lld %s",
                                    parts[i].count, parts[i].unit);
        }
    }
    return json_string(text);
}

json_t *v4_node(json_t *row)
{
    static const char *const loads[] = {"load1", "load5", "load15"};
    bool running =
        bytes_equal_str(json_get_bytes(row, "node_status"), "running");
    json_object_set_new(row, "node_status",
                        json_string(running ? "Running" : "Stopped"));
    if (running) {
        json_object_set_new(row, "uptime", uptime_text(row));
        for (size_t i = 0; i < sizeof loads / sizeof *loads; i++) {
            double load = json_number_value(json_object_get(row, loads[i]));
            json_object_set_new(row, loads[i], json_sprintf("%.2f", load));
        }
    }
    return json_incref(row);
}

json_t *v4_broker(json_t *row)
{
    json_t *node = v4_node(row);
    json_t *broker = json_pack(
        "{s:O*,s:O*,s:O*,s:O*,s:s,s:o}", "node", json_object_get(node, "node"),
        "node_status", json_object_get(node, "node_status"), "version",
        json_object_get(node, "version"), "uptime",
        json_object_get(node, "uptime"), "sysdescr", "Avocet", "datetime",
        local_time(clock_wall_ms()));
    json_decref(node);
    return broker;
}

/* {"node": N, a: 1} becomes {"node": N, name: {a: 1}}. */
static json_t *nest(json_t *row, const char *name)
{
    json_t *nested = json_pack("{s:O*,s:O}", "node",
                               json_object_get(row, "node"), name, row);
    json_object_del(row, "node");
    return nested;
}

json_t *v4_stats(json_t *row)
{
    copy_field(row, "topics.count", "routes.count");
    copy_field(row, "topics.max", "routes.max");
    return nest(row, "stats");
}

json_t *v4_metrics(json_t *row)
{
    return nest(row, "metrics");
}

json_t *v4_ban(json_t *row)
{
    static const char *const times[] = {"at", "until"};
    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        uint64_t time_ms = UNITS_TIME_MAX_MS; /* for "infinity" */
        (void)json_get_time(row, times[i], &time_ms);
        json_object_set_new(row, times[i], json_uint(time_ms / 1000));
    }
    return json_incref(row);
}

json_t *v4_user(json_t *row)
{
    return json_pack("{s:O*}", "username", json_object_get(row, "user_id"));
}

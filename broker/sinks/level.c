#include "broker/sinks/level.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/sinks/definition.h"
#include "broker/state/model/presence_sinks.h"
#include "plugins/sinks/common/template.h"

#include <stdio.h>

/* The fields of version 0.2.0, each between two spaces. These lists never grow,
 * so every later field needs level 3 without further code. */
static const char common_fields[] =
    " type ordered batch_size retry_min_ms retry_max_ms timeout_s ";
static const struct known_type {
    const char *name, *templates, *others;
} types[] = {
    {"http", " url headers ",
     " format hmac_secret reject_statuses concurrency cafile certfile keyfile"
     " proxy "},
    {"postgresql", " parameters ", " connection password table statement "},
    {"kafka", " topic key ",
     " bootstrap_servers compression max_message_bytes tls cafile certfile"
     " keyfile sasl_mechanism username password "},
};

static bool is_listed(const char *list, const char *name)
{
    char word[40];
    int size = snprintf(word, sizeof word, " %s ", name);
    return (size_t)size < sizeof word && strstr(list, word) != NULL;
}

/* `value` is a template, or an array or an object of templates. */
static bool has_new_placeholder(json_t *value)
{
    bool found = false;
    const char *text = json_string_value(value);
    struct sink_piece piece;
    while (text != NULL && sink_template_next(&text, &piece)) {
        found |= piece.placeholder.part >= SINK_PART_FIELD;
    }
    for (size_t i = 0; i < json_array_size(value); i++) {
        found |= has_new_placeholder(json_array_get(value, i));
    }
    const char *name;
    json_t *member;
    json_object_foreach(value, name, member)
    {
        found |= has_new_placeholder(member);
    }
    return found;
}

static const struct known_type *find_type(const json_t *options)
{
    const char *name = json_string_value(json_object_get(options, "type"));
    for (size_t i = 0; name != NULL && i < sizeof types / sizeof *types; i++) {
        if (strcmp(types[i].name, name) == 0) {
            return &types[i];
        }
    }
    return NULL;
}

/* Returns the words before the field's name, or NULL if 0.2.0 can read it. The
 * fields of another type of destination are that destination's own matter. */
static const char *novelty_of(const struct known_type *type, const char *name,
                              json_t *value)
{
    if (type != NULL && is_listed(type->templates, name)) {
        return has_new_placeholder(value) ? "a placeholder in" : NULL;
    }
    bool known =
        type != NULL
            ? is_listed(common_fields, name) || is_listed(type->others, name)
            : !sink_field_is_common(name) || is_listed(common_fields, name);
    return known ? NULL : "the sink setting";
}

static struct sink_requirement up_to_level_3(const struct sink_record *record,
                                             json_t *options)
{
    if (presence_filter_matches(record->filter)) {
        return (struct sink_requirement){PRESENCE_LEVEL,
                                         "a sink for presence events"};
    }
    struct sink_requirement need = {SINK_LEVEL, "a sink"};
    if (stream_is_named_by(record->filter)) {
        need = (struct sink_requirement){STREAM_LEVEL, "a sink for a stream"};
    }
    const struct known_type *type = find_type(options);
    const char *name = json_string_value(json_object_get(options, "type"));
    if (bytes_equal_str(bytes_str(name), "otlp")) {
        need = (struct sink_requirement){3, "a sink of type otlp"};
    }
    json_t *value;
    json_object_foreach(options, name, value)
    {
        const char *novelty = novelty_of(type, name, value);
        if (novelty != NULL) {
            need.level = 3;
            (void)snprintf(need.feature, sizeof need.feature, "%s %.40s",
                           novelty, name);
            break;
        }
    }
    return need;
}

/* A condition can name a placeholder without its braces. */
static bool uses_original_id(struct bytes text, const json_t *options)
{
    static const char name[] = "original_id";
    static const char placeholder[] = "${original_id}";
    const json_t *where = json_object_get(options, "where");
    bool found = text.len > 0 && memmem(text.p, text.len, placeholder,
                                        strlen(placeholder)) != NULL;
    for (size_t i = 0; i < json_array_size(where); i++) {
        const char *condition = json_string_value(json_array_get(where, i));
        found |=
            condition != NULL && strncmp(condition + strspn(condition, " \t"),
                                         name, strlen(name)) == 0;
    }
    return found;
}

/* Returns what version 0.3.0 cannot read, or NULL. */
static const char *feature_of_level_4(struct bytes text, const json_t *options)
{
    const char *connection =
        json_string_value(json_object_get(options, "connection"));
    if (json_object_get(options, "batch_interval_ms") != NULL) {
        return "the sink setting batch_interval_ms";
    }
    if (json_object_get(options, "reject_text") != NULL) {
        return "the sink setting reject_text";
    }
    if (json_object_get(json_object_get(options, "oauth2"), "resource") !=
        NULL) {
        return "the sink setting oauth2.resource";
    }
    if (connection != NULL && strstr(connection, "connect_timeout") != NULL) {
        return "connect_timeout in a sink's connection";
    }
    return uses_original_id(text, options) ? "the placeholder original_id"
                                           : NULL;
}

struct sink_requirement sink_requirement_of(const struct sink_record *record)
{
    json_t *options = json_loadb((const char *)record->options.p,
                                 record->options.len, 0, NULL);
    struct sink_requirement need = up_to_level_3(record, options);
    const char *feature = record->tenant.len > 0
                              ? "tenant"
                              : feature_of_level_4(record->options, options);
    if (feature != NULL) {
        need.level = 4;
        (void)snprintf(need.feature, sizeof need.feature, "%s", feature);
    }
    json_decref(options);
    return need;
}

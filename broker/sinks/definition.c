#include "broker/sinks/definition.h"

#include "base/mem.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/tenant_name.h"
#include "broker/sinks/destination.h"
#include "broker/sinks/option.h"
#include "broker/sinks/secrets.h"
#include "broker/state/model/presence_sinks.h"
#include "plugins/sinks/common/where.h"

#include <stdio.h>
#include <strings.h>

/* The fields of a record's options that no destination gets. */
static const char *const common_fields[] = {
    "type",         "ordered",           "batch_size",
    "retry_min_ms", "retry_max_ms",      "where",
    "max_attempts", "batch_interval_ms", SINK_SECRETS_FIELD};
/* The fields of a request that are not stored among the options. */
static const char *const outer_fields[] = {"filter", "paused", "name",
                                           "group",  "status", "tenant"};
#define HISTORY_FILTER "$stream/avocet.history"
#define COUNT(array)   (sizeof(array) / sizeof *(array))

static int fail(char *error, const char *text)
{
    (void)snprintf(error, SINK_ERROR_SIZE, "%s", text);
    return -1;
}

static json_t *parse_options(struct bytes options)
{
    return json_loadb((const char *)options.p, options.len, 0, NULL);
}

/* ---- loading */

static int read_boolean(const json_t *object, const char *name, bool *out,
                        char *error)
{
    const json_t *value = json_object_get(object, name);
    if (value != NULL && !json_is_boolean(value)) {
        (void)snprintf(error, SINK_ERROR_SIZE, "%s must be true or false",
                       name);
        return -1;
    }
    *out = value != NULL ? json_is_true(value) : *out;
    return 0;
}

static int read_integer(const json_t *object, const char *name, uint32_t max,
                        uint32_t *out, char *error)
{
    const json_t *value = json_object_get(object, name);
    json_int_t n = json_integer_value(value);
    if (value != NULL && (n < 1 || n > max)) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "%s must be an integer from 1 to %u", name, max);
        return -1;
    }
    *out = value != NULL ? (uint32_t)n : *out;
    return 0;
}

/* Only a second failure can show that a message fails while others succeed. */
static int read_max_attempts(const json_t *options, uint32_t *out, char *error)
{
    const json_t *value = json_object_get(options, "max_attempts");
    json_int_t n = json_integer_value(value);
    if (value != NULL && (n < 2 || n > SINK_ATTEMPTS_MAX)) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "max_attempts must be an integer from 2 to %u; omit it "
                       "for no limit",
                       SINK_ATTEMPTS_MAX);
        return -1;
    }
    *out = (uint32_t)n;
    return 0;
}

static int read_common(struct sink_definition *d, const json_t *options,
                       char *error)
{
    d->retry_min_ms = SINK_RETRY_MIN_DEFAULT;
    d->retry_max_ms = SINK_RETRY_MAX_DEFAULT;
    if (read_boolean(options, "ordered", &d->ordered, error) != 0 ||
        read_integer(options, "batch_size", SINK_BATCH_MAX, &d->batch_size,
                     error) != 0 ||
        read_integer(options, "retry_min_ms", SINK_RETRY_AFTER_MAX_MS,
                     &d->retry_min_ms, error) != 0 ||
        read_integer(options, "retry_max_ms", SINK_RETRY_AFTER_MAX_MS,
                     &d->retry_max_ms, error) != 0 ||
        read_integer(options, "batch_interval_ms", SINK_INTERVAL_MAX_MS,
                     &d->batch_interval_ms, error) != 0 ||
        read_max_attempts(options, &d->max_attempts, error) != 0) {
        return -1;
    }
    if (d->retry_min_ms > d->retry_max_ms) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "retry_min_ms (%u) must not exceed retry_max_ms (%u)",
                       d->retry_min_ms, d->retry_max_ms);
        return -1;
    }
    return 0;
}

static int check_where(const json_t *list, char *error)
{
    if (list == NULL) {
        return 0;
    }
    struct sink_where *where = sink_where_create(list, error);
    int rc = where != NULL ? 0 : -1;
    sink_where_destroy(where);
    return rc;
}

#define SPREADSHEET_LEVEL 10U

struct sink_requirement sink_requirement_of(const json_t *fields)
{
    const char *escaping =
        json_string_value(json_object_get(fields, "escaping"));
    if (escaping != NULL && strcmp(escaping, "spreadsheet") == 0) {
        return (struct sink_requirement){SPREADSHEET_LEVEL,
                                         "escaping=spreadsheet"};
    }
    return (struct sink_requirement){0};
}

int sink_definition_load(struct sink_definition *out, struct bytes options,
                         char *error)
{
    *out = (struct sink_definition){.settings = parse_options(options)};
    if (!json_is_object(out->settings)) {
        return fail(error, "no field may contain a NUL character");
    }
    const char *type =
        json_string_value(json_object_get(out->settings, "type"));
    if (type == NULL) {
        return fail(error, "type is required: http, postgresql, kafka or otlp");
    }
    if (read_common(out, out->settings, error) != 0 ||
        check_where(json_object_get(out->settings, "where"), error) != 0) {
        return -1;
    }
    out->destination = sink_destination_load(type, error);
    if (out->destination == NULL) {
        return -1;
    }
    if (out->batch_size == 0) {
        out->batch_size = out->destination->default_batch_size;
    }
    out->secret_files =
        json_incref(json_object_get(out->settings, SINK_SECRETS_FIELD));
    for (size_t i = 0; i < COUNT(common_fields); i++) {
        (void)json_object_del(out->settings, common_fields[i]);
    }
    return sink_secrets_validate(out, error);
}

void sink_definition_close(struct sink_definition *d)
{
    json_decref(d->settings);
    json_decref(d->secret_files);
    *d = (struct sink_definition){0};
}

/* ---- from a request */

/* Where `given` has the value of `shown`, it gets that of `secret`. Returns the
 * name of a member that received a secret, or NULL. */
static const char *restore_members(json_t *given, const json_t *shown,
                                   const json_t *secret)
{
    const char *restored = NULL;
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(given, name, value)
    {
        json_t *original = json_object_get(secret, name);
        if (original != NULL &&
            json_equal(value, json_object_get(shown, name)) &&
            !json_equal(value, original)) {
            (void)json_object_set(given, name, original);
            restored = name;
        }
    }
    return restored;
}

/* Returns a new array with the values of one of the address_fields. */
static json_t *address_values(const json_t *settings, const char *field)
{
    size_t size = strcspn(field, ".");
    json_t *outer = json_object_getn(settings, field, size);
    if (field[size] == '\0') {
        return json_pack("[O*]", outer);
    }
    json_t *values = json_array();
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(outer, name, value)
    {
        if (strcasecmp(name, field + size + 1) == 0) {
            (void)json_array_append(values, value);
        }
    }
    return values;
}

/* Returns the first of the address_fields that differs, or NULL. */
static const char *changed_address(const struct sink_definition *old,
                                   const json_t *options)
{
    const char *const *field = old->destination->address_fields;
    for (; *field != NULL; field++) {
        json_t *before = address_values(old->settings, *field);
        json_t *after = address_values(options, *field);
        bool same = json_equal(before, after) &&
                    sink_secrets_agree(
                        old->secret_files,
                        json_object_get(options, SINK_SECRETS_FIELD), *field);
        json_decref(before);
        json_decref(after);
        if (!same) {
            break;
        }
    }
    return *field;
}

/* The path can be read on request, so it does not belong to a destination. */
static void restore_path(json_t *options, json_t *shown)
{
    json_t *hidden = json_copy(shown);
    sink_secrets_hide_path(hidden);
    if (json_equal(json_object_get(options, "url"),
                   json_object_get(hidden, "url"))) {
        (void)json_object_set(options, "url", json_object_get(shown, "url"));
    }
    json_decref(hidden);
}

static int restore_from(json_t *options, const struct sink_definition *old,
                        char *error)
{
    char secret[96] = ""; /* the name of one that was restored */
    json_t *shown = sink_secrets_redact(old);
    restore_path(options, shown);
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(options, name, value)
    {
        const char *member =
            restore_members(value, json_object_get(shown, name),
                            json_object_get(old->settings, name));
        if (member != NULL) {
            (void)snprintf(secret, sizeof secret, "%s.%s", name, member);
        }
    }
    name = restore_members(options, shown, old->settings);
    if (name != NULL) {
        (void)snprintf(secret, sizeof secret, "%s", name);
    }
    json_decref(shown);
    const char *changed = changed_address(old, options);
    if (secret[0] == '\0' || changed == NULL) {
        return 0;
    }
    (void)snprintf(error, SINK_ERROR_SIZE,
                   "%s has changed, so the stored secrets are not reused; send "
                   "%s and any other secret again instead of " SINK_REDACTED,
                   changed, secret);
    return -1;
}

static int restore_secrets(json_t *options, const struct sink_record *stored,
                           char *error)
{
    char ignored[SINK_ERROR_SIZE];
    struct sink_definition old;
    const char *type = json_string_value(json_object_get(options, "type"));
    int rc = 0;
    if (sink_definition_load(&old, stored->options, ignored) == 0 &&
        type != NULL && strcmp(type, old.destination->type) == 0) {
        rc = restore_from(options, &old, error);
    }
    sink_definition_close(&old);
    return rc;
}

/* Equal definitions give equal texts. The caller frees the text. Returns NULL
 * with an error. */
static char *dump_options(const json_t *body, const struct sink_record *stored,
                          char *error)
{
    json_t *options = json_deep_copy(body);
    sink_options_convert_units(options);
    for (size_t i = 0; i < COUNT(outer_fields); i++) {
        (void)json_object_del(options, outer_fields[i]);
    }
    const char *filter = json_string_value(json_object_get(body, "filter"));
    if (presence_filter_matches(bytes_str(filter)) &&
        json_object_get(options, "ordered") == NULL) {
        (void)json_object_set_new(options, "ordered", json_true());
    }
    char *text = NULL;
    int rc = stored != NULL ? restore_secrets(options, stored, error) : 0;
    if (rc == 0 && sink_secrets_path_is_hidden(options)) {
        rc = fail(error, "the path of url is hidden as " SINK_REDACTED
                         "; send the whole URL, name a file with it in "
                         "secret_files.url, or export the sink with "
                         "--url-paths (?url_paths=true)");
    }
    if (rc == 0) {
        text = json_dumps(options, JSON_COMPACT | JSON_SORT_KEYS);
        if (text == NULL) {
            (void)fail(error, "the definition cannot be encoded as JSON");
        }
    }
    json_decref(options);
    return text;
}

static bool reads_history(const char *filter)
{
    const size_t size = strlen(HISTORY_FILTER);
    return strncmp(filter, HISTORY_FILTER, size) == 0 &&
           strchr("/;", filter[size]) != NULL; /* or the terminator */
}

static int read_filter(const json_t *body, struct bytes *out, char *error)
{
    const json_t *filter = json_object_get(body, "filter");
    const char *type = json_string_value(json_object_get(body, "type"));
    bool exports_history = bytes_equal_str(bytes_str(type), "otlp");
    if (filter == NULL && exports_history) {
        *out = bytes_str(HISTORY_FILTER);
        return 0;
    }
    if (!json_is_string(filter)) {
        return fail(error,
                    "filter is required: a topic filter such as orders/#");
    }
    *out = bytes_of(json_string_value(filter), json_string_length(filter));
    if (!sink_filter_valid(*out)) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "filter must be a valid topic filter of at most %u "
                       "bytes, and not under $SYS, $share, $queue or $delayed",
                       SINK_FILTER_MAX);
        return -1;
    }
    struct stream_filter stream;
    if (stream_is_named_by(*out) && !stream_filter_parse(&stream, *out)) {
        return fail(error, "filter must name a stream as "
                           "$stream/NAME[;offset=OFFSET][/FILTER]");
    }
    if (exports_history && !reads_history(json_string_value(filter))) {
        return fail(error, "an otlp sink exports the history; omit filter, or "
                           "use " HISTORY_FILTER);
    }
    return 0;
}

static int read_tenant(const json_t *body, struct bytes *out, char *error)
{
    const json_t *name = json_object_get(body, "tenant");
    if (name == NULL) {
        return 0;
    }
    *out = bytes_of(json_string_value(name), json_string_length(name));
    return json_is_string(name) && tenant_name_valid(*out)
               ? 0
               : fail(error, "invalid tenant: " TENANT_NAME_HINT);
}

static int check_options(struct bytes options, char *error)
{
    if (options.len > SINK_OPTIONS_MAX) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "the definition has %zu bytes; the limit is %u",
                       options.len, SINK_OPTIONS_MAX);
        return -1;
    }
    struct sink_definition d;
    int rc = sink_definition_load(&d, options, error);
    sink_definition_close(&d);
    return rc;
}

int sink_definition_encode(struct buf *out, const json_t *body,
                           const struct sink_record *stored, char *error)
{
    struct sink_record record = {.paused = stored != NULL && stored->paused};
    if (stored != NULL) {
        record.tenant = stored->tenant;
    }
    if (read_filter(body, &record.filter, error) != 0 ||
        read_tenant(body, &record.tenant, error) != 0 ||
        read_boolean(body, "paused", &record.paused, error) != 0) {
        return -1;
    }
    char *text = dump_options(body, stored, error);
    if (text == NULL) {
        return -1;
    }
    record.options = bytes_str(text);
    int rc = check_options(record.options, error);
    if (rc == 0) {
        sink_record_encode(out, &record);
    }
    mem_free(text);
    return rc;
}

/* ---- showing */

json_t *sink_definition_show(const struct sink_record *record, bool url_path)
{
    char error[SINK_ERROR_SIZE];
    struct sink_definition d;
    json_t *options = parse_options(record->options);
    bool valid = sink_definition_load(&d, record->options, error) == 0;
    json_t *shown =
        json_pack("{s:O?,s:s%,s:b,s:b,s:i,s:i,s:i}", "type",
                  json_object_get(options, "type"), "filter", record->filter.p,
                  record->filter.len, "paused", record->paused, "ordered",
                  d.ordered, "batch_size", (int)d.batch_size, "retry_min_ms",
                  (int)d.retry_min_ms, "retry_max_ms", (int)d.retry_max_ms);
    if (json_object_get(options, "where") != NULL) {
        (void)json_object_set(shown, "where",
                              json_object_get(options, "where"));
    }
    if (record->tenant.len > 0) {
        (void)json_object_set_new(
            shown, "tenant",
            json_stringn((const char *)record->tenant.p, record->tenant.len));
    }
    if (d.max_attempts != 0) {
        (void)json_object_set_new(shown, "max_attempts",
                                  json_integer(d.max_attempts));
    }
    if (d.batch_interval_ms != 0) {
        (void)json_object_set_new(shown, "batch_interval_ms",
                                  json_integer(d.batch_interval_ms));
    }
    if (valid) {
        (void)json_object_update_new(shown, sink_secrets_redact(&d));
    }
    if (!url_path) {
        sink_secrets_hide_path(shown);
    }
    json_decref(options);
    sink_definition_close(&d);
    return shown;
}

#include "admin/avocetctl/streams/streams.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/values.h"
#include "admin/json/reply.h"
#include "base/mem.h"

#define STREAM "/stream/"

/* Tables choose a value's unit by its name, so EMQX's names are replaced. */
static void rename_limits(json_t *stream)
{
    (void)json_object_set(stream, "retention_ms",
                          json_object_get(stream, "data_retention_period"));
    (void)json_object_set(stream, "max_bytes",
                          json_object_get(json_object_get(stream, "limits"),
                                          "max_shard_message_bytes"));
    (void)json_object_del(stream, "data_retention_period");
    (void)json_object_del(stream, "limits");
}

int streams_list(const struct control *c)
{
    static const struct column columns[] = {{"NAME", "name"},
                                            {"FILTER", "topic_filter"},
                                            {"MESSAGES", "status.messages"},
                                            {"SIZE", "status.bytes"},
                                            {"MAX SIZE", "max_bytes"},
                                            {"RETENTION", "retention_ms"},
                                            {"READERS", "status.readers"},
                                            {"MAX LAG", "status.max_lag"}};
    struct api_reply r;
    int rc = control_call(c, "GET", "/streams", NULL, &r);
    const json_t *rows = json_object_get(r.body, "data");
    for (size_t i = 0; !c->json && i < json_array_size(rows); i++) {
        rename_limits(json_array_get(rows, i));
    }
    if (rc == DONE) {
        control_print_rows(c, r.body, columns, COUNT(columns));
    }
    api_reply_close(&r);
    return rc;
}

static void print_stream(json_t *stream)
{
    static const struct column columns[] = {
        {"CLIENTID", "clientid"}, {"CONSUMERS", "consumers"},
        {"LAG", "lag"},           {"SKIPPED", "skipped"},
        {"PAUSED", "paused"},     {"READER", "subscription"}};
    json_t *readers = json_incref(json_object_get(stream, "readers"));
    (void)json_object_del(stream, "readers");
    rename_limits(stream);
    table_print_object(stdout, stream);
    if (json_array_size(readers) > 0) {
        (void)putchar('\n');
        table_print(stdout, readers, columns, COUNT(columns));
    }
    json_decref(readers);
}

int streams_show(const struct control *c)
{
    struct api_reply r;
    char *path = control_path(STREAM, c->words[0], "");
    int rc = control_call(c, "GET", path, NULL, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        print_stream(r.body);
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

/* The words from `first` on, in the API's names. NULL after a usage error. */
static json_t *read_settings(const struct control *c, int first)
{
    json_t *given = values_object(c->words + first, c->count - first,
                                  "retention max_bytes tenant");
    if (given == NULL) {
        return NULL;
    }
    json_t *body = json_pack(
        "{s:O*,s:O*,s:{s:O*}}", "tenant", json_object_get(given, "tenant"),
        "data_retention_period", json_object_get(given, "retention"), "limits",
        "max_shard_message_bytes", json_object_get(given, "max_bytes"));
    json_decref(given);
    return body;
}

int streams_create(const struct control *c)
{
    json_t *body = read_settings(c, 2);
    if (body == NULL) {
        return USAGE;
    }
    (void)json_object_set_new(body, "name", json_string(c->words[0]));
    (void)json_object_set_new(body, "topic_filter", json_string(c->words[1]));
    return control_change(c, "POST", "/streams", body);
}

int streams_set(const struct control *c)
{
    json_t *body = read_settings(c, 1);
    if (body == NULL) {
        return USAGE;
    }
    char *path = control_path(STREAM, c->words[0], "");
    int rc = control_change(c, "PUT", path, body);
    mem_free(path);
    return rc;
}

/* The caller frees the text. */
static char *messages_path(const char *stream, json_t *query)
{
    struct buf path = {0};
    buf_add_str(&path, STREAM);
    text_encode(&path, bytes_str(stream));
    buf_add_str(&path, "/messages?payload=base64");
    const char *name;
    json_t *value;
    json_object_foreach(query, name, value)
    {
        buf_printf(&path, "&%s=", name);
        text_encode(&path, bytes_str(json_string_value(value)));
    }
    buf_add_u8(&path, 0);
    return (char *)path.data;
}

int streams_messages(const struct control *c)
{
    static const struct column columns[] = {{"TS", "ts"},
                                            {"PUBLISHED", "publish_at"},
                                            {"TOPIC", "topic"},
                                            {"QOS", "qos"},
                                            {"PAYLOAD", "payload"}};
    json_t *query = values_object(c->words + 1, c->count - 1, "offset cursor");
    if (query == NULL) {
        return USAGE;
    }
    if (c->limit != NULL) {
        (void)json_object_set_new(query, "limit",
                                  json_bytes(bytes_str(c->limit)));
    }
    char *path = messages_path(c->words[0], query);
    struct api_reply r;
    int rc = control_call(c, "GET", path, NULL, &r);
    if (rc == DONE) {
        control_print_rows(c, r.body, columns, COUNT(columns));
    }
    api_reply_close(&r);
    mem_free(path);
    json_decref(query);
    return rc;
}

int streams_seek(const struct control *c)
{
    char *path = control_path("/shared_groups/", c->words[0], "/seek");
    int rc = control_change(c, "POST", path,
                            json_pack("{s:s}", "offset", c->words[1]));
    mem_free(path);
    return rc;
}

static int delete_stream(const struct control *c)
{
    return control_call_named(c, "DELETE", STREAM, "");
}

int streams_delete(const struct control *c)
{
    return deletion_run(c, deletion_count_stream, delete_stream);
}

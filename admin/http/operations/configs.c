/* Options that are one value: what is in force on this node, where it comes
 * from, and setting them for all nodes while they run. */
#include "admin/http/core/settings.h"
#include "admin/http/operations/config_text.h"

#include "admin/http/core/context.h"
#include "admin/http/core/definition.h"
#include "admin/http/operations/handlers.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/model/founding.h"

/* ---- showing: the nodes' file, and above it what the cluster says */
struct configs_job {
    struct job job;
    struct buf items;  /* config_items() */
    struct buf values; /* one blob for each, of the machine */
    bool durable_queues;
};

static void configs_drop(struct job *j)
{
    struct configs_job *c = (struct configs_job *)j;
    buf_close(&c->items);
    buf_close(&c->values);
}

static void configs_run(void *owner, struct job *j)
{
    struct configs_job *c = (struct configs_job *)j;
    struct reader r = reader_of(buf_bytes(&c->items));
    struct config_item item;
    while (config_item_next(&r, &item)) {
        struct bytes value =
            item.setting.len == 0
                ? (struct bytes){0}
                : machine_setting(replica_machine(owner), item.setting);
        buf_add_blob(&c->values, value);
    }
    c->durable_queues = founding_has_durable_queues(replica_machine(owner));
}

static json_t *value_json(const struct config_item *item, struct bytes value)
{
    char word[32] = {0};
    char *end = word;
    if (value.len == 0) {
        return json_null();
    }
    if (item->text || value.len >= sizeof word) {
        return json_bytes(value);
    }
    memcpy(word, value.p, value.len);
    if (strcmp(word, "true") == 0 || strcmp(word, "false") == 0) {
        return json_boolean(word[0] == 't');
    }
    long long number = strtoll(word, &end, 10);
    return *end == '\0' ? json_integer(number) : json_bytes(value);
}

static json_t *item_json(const struct configs_job *c,
                         const struct config_item *item, struct bytes shared)
{
    static const char *const changes[] = {[CONFIG_CHANGE_CLUSTER] = "cluster",
                                          [CONFIG_CHANGE_RELOAD] = "reload",
                                          [CONFIG_CHANGE_START] = "start"};
    bool is_shared = shared.len > 0;
    bool is_said = item->file.len > 0 && item->none.len == 0;
    struct bytes own = item->none.len > 0 ? item->none : item->value;
    json_t *o = json_object();
    json_object_set_new(o, "name", json_bytes(item->name));
    json_object_set_new(o, "value", value_json(item, is_shared ? shared : own));
    if (bytes_equal_str(item->name, SHARE_DEFAULTS_SETTING)) {
        json_object_set_new(o, "effective", json_boolean(c->durable_queues));
    }
    json_object_set_new(o, "source",
                        json_string(is_shared ? "cluster"
                                    : is_said ? "file"
                                              : "default"));
    bool is_files_limit =
        item->none.len > 0 && bytes_equal(shared, item->value);
    json_object_set_new(o, "overridden",
                        json_boolean(is_shared && !is_files_limit));
    json_object_set_new(o, "file",
                        is_said ? json_bytes(item->file) : json_null());
    json_object_set_new(o, "line",
                        is_said ? json_uint(item->line) : json_null());
    json_object_set_new(o, "description", config_text(item->name));
    json_object_set_new(o, "change", json_string(changes[item->change]));
    return o;
}

/* One by its name, those that were changed, or all. */
static bool is_wanted(const struct request *q, struct bytes name)
{
    if (q->parameters.count > 0) {
        return bytes_equal(name, request_parameter(q, 0));
    }
    return q->method != HTTP_PUT ||
           json_object_getn(q->body, (const char *)name.p, name.len) != NULL;
}

static void configs_done(struct request *q, struct job *j)
{
    const struct configs_job *c = (struct configs_job *)j;
    struct reader items = reader_of(buf_bytes(&c->items));
    struct reader values = reader_of(buf_bytes(&c->values));
    struct config_item item;
    json_t *rows = json_array();
    while (config_item_next(&items, &item)) {
        struct bytes shared = reader_blob(&values);
        if (is_wanted(q, item.name)) {
            json_array_append_new(rows, item_json(c, &item, shared));
        }
    }
    if (q->parameters.count == 0) {
        request_reply(q, 200, json_incref(rows));
    } else if (json_array_size(rows) == 0) {
        request_error(q, 404, "NOT_FOUND",
                      "unknown option \"%s\", or not a single-valued option",
                      PARAMETER_TEXT(q, 0));
    } else {
        request_reply(q, 200, json_incref(json_array_get(rows, 0)));
    }
    json_decref(rows);
}

void api_configs_get(struct request *q)
{
    struct configs_job *c = mem_zalloc(1, sizeof *c);
    buf_add(&c->items, q->http->options.data, q->http->options.len);
    c->job.drop = configs_drop;
    job_cluster(q->http, q, &c->job, configs_run, configs_done);
}

/* ---- changing */
static void changed(struct request *q, struct job *j)
{
    if (((const struct submit *)j)->status != 0) {
        request_unconfirmed(q);
    } else if (q->jobs == 0) {
        api_configs_get(q);
    }
}

/* What this node's file says of an option; false: there is none. */
static bool find_item(const struct http *h, struct bytes name,
                      struct config_item *out)
{
    struct reader r = reader_of(buf_bytes(&h->options));
    while (config_item_next(&r, out)) {
        if (bytes_equal(out->name, name)) {
            return true;
        }
    }
    return false;
}

/* As a file would say it; false: it is no value. */
static bool put_value(struct buf *out, const json_t *value)
{
    if (json_is_boolean(value)) {
        buf_add_str(out, json_is_true(value) ? "true" : "false");
    } else if (json_is_integer(value)) {
        buf_printf(out, "%lld", (long long)json_integer_value(value));
    } else if (json_is_string(value)) {
        buf_add(out, json_string_value(value), json_string_length(value));
    }
    return out->len > 0;
}

/* False when it was answered. */
static bool check(struct request *q, struct config *scratch, const char *name,
                  struct bytes value)
{
    char error[256] = {0};
    int rc = config_share(scratch, bytes_str(name), value, error);
    if (rc != 0) {
        request_error(q, 400, "BAD_REQUEST", "%s", error);
    }
    return rc == 0;
}

/* All or none. */
static bool check_all(struct request *q)
{
    struct config scratch;
    const char *name;
    json_t *value;
    config_init(&scratch);
    bool valid = true;
    json_object_foreach(q->body, name, value)
    {
        struct buf text = {0};
        (void)put_value(&text, value);
        valid = valid && check(q, &scratch, name, buf_bytes(&text));
        buf_close(&text);
    }
    config_close(&scratch);
    return valid;
}

void api_configs_change(struct request *q)
{
    const char *name;
    json_t *value;
    if (!request_wants_object(q) || !check_all(q)) {
        return;
    }
    json_t *preview = definition_is_dry_run(q) ? json_object() : NULL;
    if (preview == NULL && json_object_size(q->body) == 0) {
        api_configs_get(q);
        return;
    }
    json_object_foreach(q->body, name, value)
    {
        struct config_item item;
        struct buf text = {0};
        (void)put_value(&text, value);
        (void)find_item(q->http, bytes_str(name), &item); /* it was checked */
        struct buf plain = {0};
        config_normalize(bytes_str(name), buf_bytes(&text), &plain);
        if (preview != NULL) {
            json_object_set_new(preview, name,
                                value_json(&item, buf_bytes(&plain)));
        } else {
            setting_set(q, item.setting, buf_bytes(&plain), changed);
        }
        buf_close(&plain);
        buf_close(&text);
    }
    if (preview != NULL) {
        definition_preview(q, preview, NULL);
    }
}

/* Back to what the nodes' files say; a limit, of which there is one for all
 * nodes, to what this node's file says. */
void api_configs_reset(struct request *q)
{
    struct config_item item;
    if (!find_item(q->http, request_parameter(q, 0), &item)) {
        request_error(q, 404, "NOT_FOUND", "unknown option \"%s\"",
                      PARAMETER_TEXT(q, 0));
    } else if (item.change != CONFIG_CHANGE_CLUSTER) {
        request_error(q, 400, "BAD_REQUEST",
                      "option \"%s\" is not a cluster-wide option; change it "
                      "in the configuration file",
                      PARAMETER_TEXT(q, 0));
    } else {
        setting_set(q, item.setting,
                    item.none.len > 0 ? item.value : (struct bytes){0},
                    changed);
    }
}

#include "admin/http/monitoring/findings/rows.h"

#include "admin/json/reply.h"
#include "base/mem.h"

#include <stdlib.h>

static const char *text_of(const json_t *row, const char *field)
{
    const char *text = json_string_value(json_object_get(row, field));
    return text != NULL ? text : "";
}

static json_t *list_of(const struct buf *blobs)
{
    json_t *list = json_array();
    struct reader in = reader_of(buf_bytes(blobs));
    while (reader_left(&in) > 0) {
        json_array_append_new(list, json_bytes(reader_blob(&in)));
    }
    return list;
}

json_t *alarm_row_create(const struct finding *f)
{
    json_t *row = json_object();
    json_object_set_new(row, "name", json_bytes(bytes_str(f->name)));
    alarm_row_set_severity(row, f->severity);
    json_object_set_new(row, "summary", json_bytes(buf_bytes(&f->summary)));
    json_object_set_new(row, "remedy", json_bytes(buf_bytes(&f->remedy)));
    json_object_set_new(row, "commands", list_of(&f->commands));
    json_object_set_new(row, "caused_by", list_of(&f->causes));
    alarm_row_set_tenant(row, buf_bytes(&f->tenant));
    json_object_set_new(row, "visible_to", list_of(&f->viewers));
    json_object_set_new(row, "message",
                        json_sprintf("%s%s%s", text_of(row, "summary"),
                                     f->remedy.len > 0 ? "; " : "",
                                     text_of(row, "remedy")));
    alarm_row_complete(row);
    return row;
}

/* Earlier versions ended a sink's alarm with the destination's response. */
static void remove_response(json_t *row)
{
    const char *message = text_of(row, "message");
    const char *advice = strchr(message, ';');
    if (advice != NULL && strncmp(text_of(row, "name"), "sink_", 5) == 0) {
        size_t len = (size_t)(advice - message) + strcspn(advice, ":");
        json_object_set_new(row, "message", json_stringn(message, len));
    }
}

void alarm_row_complete(json_t *row)
{
    if (json_object_get(row, "summary") == NULL) {
        remove_response(row);
    }
    const char *name = text_of(row, "name");
    const char *slash = strchr(name, '/');
    json_t *defaults = json_pack(
        "{s:s%, s:s?, s:s, s:s, s:s, s:[], s:[], s:n, s:[s*]}", "kind", name,
        strcspn(name, "/"), "subject", slash != NULL ? slash + 1 : NULL,
        "severity", severity_name(alarm_kind_of(bytes_str(name))->severity),
        "summary", text_of(row, "message"), "remedy", "", "commands",
        "caused_by", "tenant", "visible_to",
        json_string_value(json_object_get(row, "tenant")));
    (void)json_object_update_missing_new(row, defaults);
}

enum severity alarm_row_severity(const json_t *row)
{
    return severity_parse(json_get_bytes(row, "severity"));
}

void alarm_row_set_severity(json_t *row, enum severity severity)
{
    json_object_set_new(row, "severity", json_string(severity_name(severity)));
}

void alarm_row_set_tenant(json_t *row, struct bytes tenant)
{
    json_object_set_new(row, "tenant",
                        tenant.len > 0 ? json_bytes(tenant) : json_null());
}

static bool contains(const json_t *list, const json_t *value)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (json_equal(json_array_get(list, i), value)) {
            return true;
        }
    }
    return false;
}

json_t *alarm_rows_of_tenant(json_t *rows, struct bytes tenant)
{
    json_t *name = json_bytes(tenant);
    json_t *kept = json_array();
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        if (contains(json_object_get(row, "visible_to"), name)) {
            (void)json_object_del(row, "visible_to");
            (void)json_array_append(kept, row);
        }
    }
    json_decref(name);
    json_decref(rows);
    return kept;
}

/* ---- one row for each cause */

static bool is_per_node(const json_t *row)
{
    return alarm_kind_of(json_get_bytes(row, "name"))->per_node;
}

/* Times compare as text, and "infinity" comes after all of them. */
static bool overlap(const json_t *a, const json_t *b)
{
    return strcmp(text_of(a, "activate_at"), text_of(b, "deactivate_at")) < 0 &&
           strcmp(text_of(b, "activate_at"), text_of(a, "deactivate_at")) < 0;
}

static void add_once(json_t *row, const char *field, json_t *value)
{
    json_t *list = json_object_get(row, field);
    if (!contains(list, value)) {
        (void)json_array_append(list, value);
    }
}

static void take_field(json_t *to, const json_t *from, const char *field)
{
    (void)json_object_set(to, field, json_object_get(from, field));
}

/* The texts come from the most severe row, and the times from the oldest. */
static void absorb(json_t *merged, const json_t *row)
{
    add_once(merged, "nodes", json_object_get(row, "node"));
    if (json_compare_field(row, merged, "activate_at") < 0) {
        take_field(merged, row, "activate_at");
        take_field(merged, row, "deactivate_at");
        take_field(merged, row, "duration");
    }
}

static json_t *find_twin(const json_t *namesakes, const json_t *row)
{
    for (size_t i = 0; i < json_array_size(namesakes); i++) {
        json_t *other = json_array_get(namesakes, i);
        if (overlap(other, row) &&
            (!is_per_node(row) ||
             json_compare_field(other, row, "summary") == 0)) {
            return other;
        }
    }
    return NULL;
}

/* `index` maps a name to its merged rows. False if the row joined one. */
static bool index_row(json_t *index, json_t *row)
{
    const char *name = text_of(row, "name");
    json_t *twin = find_twin(json_object_get(index, name), row);
    if (twin != NULL) {
        absorb(twin, row);
        return false;
    }
    if (json_object_get(index, name) == NULL) {
        json_object_set_new(index, name, json_array());
    }
    json_object_set_new(row, "nodes", json_pack("[s]", text_of(row, "node")));
    json_object_set_new(row, "related", json_array());
    (void)json_array_append(json_object_get(index, name), row);
    return true;
}

static json_t *find_cause(const json_t *index, const json_t *row)
{
    const json_t *names = json_object_get(row, "caused_by");
    for (size_t n = 0; n < json_array_size(names); n++) {
        const json_t *namesakes =
            json_object_get(index, json_string_value(json_array_get(names, n)));
        for (size_t i = 0; i < json_array_size(namesakes); i++) {
            json_t *cause = json_array_get(namesakes, i);
            if (overlap(cause, row) &&
                alarm_row_severity(cause) >= alarm_row_severity(row)) {
                return cause;
            }
        }
    }
    return NULL;
}

struct ranked {
    json_t *row;
    enum severity severity;
};

static int by_node(const void *left, const void *right)
{
    const struct ranked *a = left;
    const struct ranked *b = right;
    int order = (int)b->severity - (int)a->severity;
    return order != 0 ? order : json_compare_field(a->row, b->row, "node");
}

static int by_urgency(const void *left, const void *right)
{
    const struct ranked *a = left;
    const struct ranked *b = right;
    bool active = strcmp(text_of(a->row, "deactivate_at"), "infinity") == 0;
    int order = active ? (int)b->severity - (int)a->severity : 0;
    order =
        order != 0 ? order : json_compare_field(b->row, a->row, "activate_at");
    return order != 0 ? order : json_compare_field(a->row, b->row, "name");
}

json_t *alarm_rows_merge(json_t *rows)
{
    size_t count = json_array_size(rows);
    struct ranked *v = mem_zalloc(count + 1, sizeof *v);
    for (size_t i = 0; i < count; i++) {
        json_t *row = json_array_get(rows, i);
        v[i] = (struct ranked){row, alarm_row_severity(row)};
    }
    qsort(v, count, sizeof *v, by_node); /* so that all nodes answer alike */

    json_t *index = json_object();
    size_t distinct = 0;
    for (size_t i = 0; i < count; i++) {
        if (index_row(index, v[i].row)) {
            v[distinct++] = v[i];
        }
    }
    qsort(v, distinct, sizeof *v, by_urgency);

    json_t *merged = json_array();
    for (size_t i = 0; i < distinct; i++) {
        json_t *cause = find_cause(index, v[i].row);
        if (cause != NULL) {
            add_once(cause, "related", json_object_get(v[i].row, "name"));
        } else {
            (void)json_array_append(merged, v[i].row);
        }
    }
    json_decref(index);
    json_decref(rows);
    mem_free(v);
    return merged;
}

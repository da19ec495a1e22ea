#include "admin/http/monitoring/alarms.h"

#include "admin/http/monitoring/findings/rows.h"
#include "admin/json/reply.h"
#include "base/mem.h"

#include <string.h>

struct alarms {
    alarm_told_fn *told;
    void *ctx;
    struct list now;    /* seen, active or not yet; the latest last */
    struct list before; /* over; the latest last */
    size_t before_count;
    uint64_t revision;
};

/* ---- life */

static struct alarm *alarm_of(struct list *link)
{
    return container_of(link, struct alarm, link);
}

static void alarm_free(struct alarm *a)
{
    list_remove(&a->link);
    mem_free(a->name);
    json_decref(a->row);
    mem_free(a);
}

struct alarms *alarms_create(alarm_told_fn *told, void *ctx)
{
    struct alarms *all = mem_zalloc(1, sizeof *all);
    all->told = told;
    all->ctx = ctx;
    list_init(&all->now);
    list_init(&all->before);
    return all;
}

void alarms_forget(struct alarms *all)
{
    LIST_FOREACH_SAFE (it, &all->before) {
        alarm_free(alarm_of(it));
    }
    all->before_count = 0;
    all->revision++;
}

void alarms_destroy(struct alarms *all)
{
    alarms_forget(all);
    LIST_FOREACH_SAFE (it, &all->now) {
        alarm_free(alarm_of(it));
    }
    mem_free(all);
}

/* ---- a look */

static struct alarm *find_or_add(struct alarms *all, const struct finding *f)
{
    LIST_FOREACH_LINK (it, &all->now) {
        if (alarm_of(it)->kind == f->kind &&
            strcmp(alarm_of(it)->name, f->name) == 0) {
            return alarm_of(it);
        }
    }
    struct alarm *a = mem_zalloc(1, sizeof *a);
    a->kind = f->kind;
    a->name = mem_strdup(f->name);
    list_push_back(&all->now, &a->link);
    return a;
}

void alarms_see(struct alarms *all, const struct findings *found)
{
    for (const struct finding *f = found->first; f != NULL; f = f->next) {
        struct alarm *a = find_or_add(all, f);
        if (a->seen && f->severity < alarm_row_severity(a->row)) {
            continue;
        }
        a->looks += !a->seen;
        a->seen = true;
        json_t *row = alarm_row_create(f);
        if (f->object_is_gone && a->row != NULL) {
            (void)json_object_set(row, "visible_to",
                                  json_object_get(a->row, "visible_to"));
            alarm_row_set_tenant(row, json_get_bytes(a->row, "tenant"));
        }
        json_decref(a->row);
        a->row = row;
        if (a->looks <= alarm_kinds[a->kind].grace_s) {
            alarm_row_set_severity(a->row, SEVERITY_NOTICE);
        }
    }
}

static void begin(struct alarms *all, struct alarm *a)
{
    a->active = true;
    a->peak = alarm_row_severity(a->row);
    all->revision++;
    all->told(all->ctx, a);
}

static void add_to_history(struct alarms *all, struct alarm *a)
{
    list_push_back(&all->before, &a->link);
    if (++all->before_count > ALARMS_MAX_BEFORE) {
        alarm_free(alarm_of(all->before.next));
        all->before_count--;
    }
}

static void end(struct alarms *all, struct alarm *a, uint64_t now_ms)
{
    a->active = false;
    a->to_ms = now_ms;
    alarm_row_set_severity(a->row, a->peak);
    list_remove(&a->link);
    all->revision++;
    add_to_history(all, a);
    all->told(all->ctx, a);
}

static void settle(struct alarms *all, struct alarm *a, uint64_t now_ms)
{
    a->from_ms = a->from_ms == 0 ? now_ms : a->from_ms;
    a->against = a->seen == a->active ? 0 : a->against + 1;
    if (!a->seen && !a->active) {
        alarm_free(a); /* it was nothing */
        return;
    }
    a->seen = false;
    if (a->active && alarm_row_severity(a->row) > a->peak) {
        begin(all, a);
    }
    bool at_once = alarm_kinds[a->kind].immediate && !a->active;
    if (a->against < ALARM_LOOKS && !at_once) {
        return;
    }
    a->against = 0;
    if (a->active) {
        end(all, a, now_ms);
    } else {
        begin(all, a);
    }
}

void alarms_settle(struct alarms *all, uint64_t now_ms)
{
    LIST_FOREACH_SAFE (it, &all->now) {
        settle(all, alarm_of(it), now_ms);
    }
}

/* ---- what others see */

size_t alarms_active(const struct alarms *all, enum alarm_kind kind,
                     enum severity severity)
{
    size_t n = 0;
    LIST_FOREACH_LINK (it, &all->now) {
        const struct alarm *a = alarm_of(it);
        n += a->active && a->kind == kind &&
             alarm_row_severity(a->row) == severity;
    }
    return n;
}

json_t *alarm_json(const struct alarm *a, uint64_t now_ms)
{
    uint64_t to_ms = a->to_ms == 0 ? now_ms : a->to_ms;
    json_t *o = json_copy(a->row);
    json_object_set_new(o, "activate_at", json_time(a->from_ms));
    json_object_set_new(o, "deactivate_at",
                        a->to_ms == 0 ? json_string("infinity")
                                      : json_time(a->to_ms));
    json_object_set_new(o, "duration",
                        json_uint(to_ms > a->from_ms ? to_ms - a->from_ms : 0));
    return o;
}

json_t *alarms_json(const struct alarms *all, bool active, uint64_t now_ms)
{
    json_t *rows = json_array();
    const struct list *from = active ? &all->now : &all->before;
    for (struct list *it = from->prev; it != from; it = it->prev) {
        if (alarm_of(it)->active == active) {
            json_array_append_new(rows, alarm_json(alarm_of(it), now_ms));
        }
    }
    return rows;
}

/* ---- storing */

uint64_t alarms_revision(const struct alarms *all)
{
    return all->revision;
}

static void encode_names(struct buf *out, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        buf_add_blob(out,
                     bytes_str(json_string_value(json_array_get(names, i))));
    }
}

/* Stops at the end of the input, or before an empty name. */
static json_t *decode_names(struct reader *in)
{
    json_t *names = json_array();
    while (!in->failed && reader_left(in) > 0) {
        struct reader before = *in;
        struct bytes name = reader_blob(in);
        if (name.len == 0) {
            *in = before;
            break;
        }
        json_array_append_new(names, json_bytes(name));
    }
    return names;
}

/* The severity, the summary's length, the tenant and the causes follow a NUL,
 * where versions before 0.5.0 stop reading. From 0.6.0 on, an empty name and
 * the tenants that see the alarm come last. */
static void encode_message(struct buf *out, const struct alarm *a)
{
    struct bytes message = json_get_bytes(a->row, "message");
    struct buf blob = {0};
    buf_add(&blob, message.p, message.len);
    buf_add_u8(&blob, 0);
    buf_add_u8(&blob, (uint8_t)a->peak);
    buf_add_uvarint(&blob, json_get_bytes(a->row, "summary").len);
    buf_add_blob(&blob, json_get_bytes(a->row, "tenant"));
    encode_names(&blob, json_object_get(a->row, "caused_by"));
    buf_add_blob(&blob, (struct bytes){0});
    encode_names(&blob, json_object_get(a->row, "visible_to"));
    buf_add_blob(out, buf_bytes(&blob));
    buf_close(&blob);
}

static void decode_details(json_t *row, struct bytes message, struct reader in)
{
    (void)reader_u8(&in);
    uint8_t severity = reader_u8(&in);
    uint64_t summary_len = reader_uvarint(&in);
    if (in.failed || severity >= SEVERITIES || summary_len > message.len) {
        return;
    }
    alarm_row_set_severity(row, (enum severity)severity);
    json_object_set_new(row, "summary",
                        json_bytes(bytes_of(message.p, summary_len)));
    size_t skip = summary_len + strlen("; ");
    if (skip < message.len) {
        json_object_set_new(
            row, "remedy",
            json_bytes(bytes_of(message.p + skip, message.len - skip)));
    }
    alarm_row_set_tenant(row, reader_blob(&in));
    json_object_set_new(row, "caused_by", decode_names(&in));
    if (reader_left(&in) > 0) {
        (void)reader_blob(&in);
        json_object_set_new(row, "visible_to", decode_names(&in));
    }
}

static json_t *decode_row(const char *name, struct bytes blob)
{
    size_t len = strnlen((const char *)blob.p, blob.len);
    struct bytes message = bytes_of(blob.p, len);
    json_t *row = json_object();
    json_object_set_new(row, "name", json_bytes(bytes_str(name)));
    json_object_set_new(row, "message", json_bytes(message));
    decode_details(row, message,
                   reader_of(bytes_of(blob.p + len, blob.len - len)));
    alarm_row_complete(row);
    return row;
}

static void encode(struct buf *out, const struct alarm *a, uint64_t to_ms)
{
    buf_add_blob(out, bytes_str(a->name));
    encode_message(out, a);
    buf_add_u64(out, a->from_ms);
    buf_add_u64(out, to_ms);
}

void alarms_encode(const struct alarms *all, uint64_t now_ms, struct buf *out)
{
    LIST_FOREACH_LINK (it, &all->before) {
        encode(out, alarm_of(it), alarm_of(it)->to_ms);
    }
    LIST_FOREACH_LINK (it, &all->now) {
        if (alarm_of(it)->active) {
            encode(out, alarm_of(it), now_ms);
        }
    }
}

bool alarms_decode(struct alarms *all, struct bytes data)
{
    struct reader in = reader_of(data);
    while (reader_left(&in) > 0) {
        struct bytes name = reader_blob(&in);
        struct bytes message = reader_blob(&in);
        uint64_t from_ms = reader_u64(&in);
        uint64_t to_ms = reader_u64(&in);
        if (in.failed || name.len == 0 || message.len == 0 || to_ms == 0) {
            return false;
        }
        struct alarm *a = mem_zalloc(1, sizeof *a);
        a->kind = ALARM_KINDS; /* the history needs only the name */
        a->name = mem_strndup((const char *)name.p, name.len);
        a->row = decode_row(a->name, message);
        a->peak = alarm_row_severity(a->row);
        a->from_ms = from_ms;
        a->to_ms = to_ms;
        add_to_history(all, a);
    }
    return true;
}

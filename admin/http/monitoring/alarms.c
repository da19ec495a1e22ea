#include "admin/http/monitoring/alarms.h"

#include "admin/json/reply.h"
#include "base/mem.h"
#include "base/text.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define MESSAGE_SIZE 1024u

struct alarms {
    alarm_told_fn *told;
    void *ctx;
    struct list now; /* seen, active or not yet; the latest last */
    size_t now_count;
    struct list before; /* over; the latest last */
    size_t before_count;
    uint64_t revision;
};

const char *alarm_kind_name(enum alarm_kind kind)
{
    static const char *const names[ALARM_KINDS] = {
        [ALARM_NO_QUORUM] = "no_quorum",
        [ALARM_NODE_DOWN] = "node_down",
        [ALARM_NODE_DEGRADED] = "node_degraded",
        [ALARM_LINK_DOWN] = "link_down",
        [ALARM_CLUSTER_SLOW] = "cluster_slow",
        [ALARM_DISK_LOW] = "disk_low",
        [ALARM_SNAPSHOT_SPACE] = "snapshot_no_space",
        [ALARM_DISK_FULL] = "disk_full",
        [ALARM_CERTIFICATE] = "certificate_ends",
        [ALARM_MEMORY] = "high_memory_usage",
        [ALARM_FILES] = "high_file_usage",
        [ALARM_DROPS] = "messages_dropped",
        [ALARM_CLOCK] = "clock_off",
        [ALARM_CLOCK_JUMP] = "clock_jump",
        [ALARM_FROZEN] = "cluster_frozen",
        [ALARM_CLUSTER_CONFLICT] = "cluster_conflict",
        [ALARM_DATA_FAULT] = "data_fault",
        [ALARM_MEMORY_FULL] = "memory_full",
        [ALARM_BACKLOG] = "backlog_high",
        [ALARM_GROUP_STALLED] = "group_stalled",
        [ALARM_GROUP_ENDED] = "group_ended",
        [ALARM_GROUP_FULL] = "group_full",
        [ALARM_GROUP_LIMIT] = "group_limit",
        [ALARM_GROUP_NO_STREAM] = "group_no_stream",
        [ALARM_GROUP_QOS0] = "group_qos0",
        [ALARM_QOS2_UNCONFIRMED] = "qos2_unconfirmed",
        [ALARM_UNENFORCED] = "access_unenforced",
        [ALARM_USAGE_MISTAKE] = "usage_mistake",
        [ALARM_BRIDGE_STALLED] = "bridge_stalled",
        [ALARM_AUTHENTICATION] = "authentication_unavailable",
        [ALARM_SINK_FAILING] = "sink_failing",
        [ALARM_SINK_REJECTING] = "sink_rejecting",
        [ALARM_DELAYED_FULL] = "delayed_full",
        [ALARM_DELAYED_HELD] = "delayed_held",
        [ALARM_DEAD_LETTERS] = "dead_letters",
        [ALARM_LETTERS_AT_RISK] = "dead_letters_at_risk",
        [ALARM_CONSUMER_SILENT] = "consumer_silent",
        [ALARM_BLOCKED_KEYS] = "blocked_keys_high",
        [ALARM_DEDUP_HIGH] = "dedup_keys_high",
        [ALARM_TENANT_FULL] = "tenant_full",
        [ALARM_HISTORY_FLOODED] = "history_flooded",
        [ALARM_ENDED_HORIZON] = "ended_names_horizon",
        [ALARM_TIMEOUT_OWNER] = "timeout_owner_mismatch",
    };
    return names[kind];
}

/* ---- life */

static struct alarm *alarm_of(struct list *link)
{
    return container_of(link, struct alarm, link);
}

static void alarm_free(struct alarm *a)
{
    list_remove(&a->link);
    mem_free(a->name);
    mem_free(a->message);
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

/* Takes the name. NULL when there are too many. */
static struct alarm *find_or_add(struct alarms *all, enum alarm_kind kind,
                                 char *name)
{
    LIST_FOREACH_LINK (it, &all->now) {
        if (strcmp(alarm_of(it)->name, name) == 0) {
            mem_free(name);
            return alarm_of(it);
        }
    }
    if (all->now_count == ALARMS_MAX) {
        mem_free(name);
        return NULL;
    }
    struct alarm *a = mem_zalloc(1, sizeof *a);
    a->kind = kind;
    a->name = name;
    list_push_back(&all->now, &a->link);
    all->now_count++;
    return a;
}

static char *escaped(const char *text)
{
    struct buf out = {0};
    text_escape(&out, bytes_str(text));
    buf_add_u8(&out, 0);
    char *copy = mem_strdup((const char *)out.data);
    buf_close(&out);
    return copy;
}

void alarms_see(struct alarms *all, enum alarm_kind kind, const char *subject,
                const char *fmt, ...)
{
    char *name =
        mem_printf("%s%s%s", alarm_kind_name(kind), subject == NULL ? "" : "/",
                   subject == NULL ? "" : subject);
    struct alarm *a = find_or_add(all, kind, escaped(name));
    mem_free(name);
    if (a == NULL) {
        return;
    }
    char text[MESSAGE_SIZE];
    va_list ap;
    va_start(ap, fmt);
    (void)vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    mem_free(a->message);
    a->message = escaped(text);
    a->seen = true;
}

static void begin(struct alarms *all, struct alarm *a)
{
    a->active = true;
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
    list_remove(&a->link);
    all->now_count--;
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
        all->now_count--;
        return;
    }
    a->seen = false;
    /* Its conditions have lasted 2 s already, and end with each commit. */
    bool at_once = a->kind == ALARM_CLUSTER_SLOW && !a->active;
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

size_t alarms_active(const struct alarms *all, enum alarm_kind kind)
{
    size_t n = 0;
    LIST_FOREACH_LINK (it, &all->now) {
        const struct alarm *a = alarm_of(it);
        n += a->active && a->kind == kind;
    }
    return n;
}

json_t *alarm_json(const struct alarm *a, uint64_t now_ms)
{
    uint64_t to_ms = a->to_ms == 0 ? now_ms : a->to_ms;
    json_t *o = json_object();
    json_object_set_new(o, "name", json_bytes(bytes_str(a->name)));
    json_object_set_new(o, "message", json_bytes(bytes_str(a->message)));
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

static void encode(struct buf *out, const struct alarm *a, uint64_t to_ms)
{
    buf_add_blob(out, bytes_str(a->name));
    buf_add_blob(out, bytes_str(a->message));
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
        a->message = mem_strndup((const char *)message.p, message.len);
        a->from_ms = from_ms;
        a->to_ms = to_ms;
        add_to_history(all, a);
    }
    return true;
}

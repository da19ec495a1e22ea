/* Delayed messages are listed and shown, and their limit is set; `node` in a
 * row is the one that answers. */
#include "admin/http/messages/delayed.h"

#include "admin/http/core/counting.h"
#include "admin/http/core/dates.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/node_names.h"
#include "admin/http/messages/handlers.h"
#include "admin/http/messages/listed_message.h"
#include "admin/http/messages/listed_set.h"
#include "admin/http/messages/message_row.h"
#include "base/mem.h"
#include "broker/calendar/cron.h"
#include "broker/state/commands/sets.h"
#include "broker/state/timeouts/set_ends.h"
#include "broker/state/timeouts/settler.h"
#include "broker/state/timeouts/timeout_names.h"

#include <stdio.h>

#define PAYLOAD_SHOWN_MAX 2048u
#define DISK_POLL_MS      5U
#define NAMED_PAYLOAD_MAX (1u << 20)
#define SETTING_MAX       "delayed_max"

/* ---- rows: a message, and when it comes again */
struct delayed_row {
    struct message_row message;
    struct bytes name;
    struct delayed_owner owner;
    struct cron_source cron;
    uint32_t every_s, left;
    uint64_t until_ms;
    uint64_t payload_size;
    bool is_set;
    struct job_set_counts counts;
};

/* `payload` is the part of the message's payload that is shown. */
static void row_put(struct buf *out, const struct machine *m,
                    const struct delayed_view *v, struct bytes payload)
{
    const struct message_row row = {
        .id = v->id,
        .published_ms = v->message.published_ms,
        .due_ms = v->due_ms,
        .qos = v->message.qos,
        .topic = v->message.topic,
        .client_id = v->client_id,
        .username = v->username,
        .payload = payload,
    };
    message_row_put(out, &row);
    buf_add_blob(out, v->name);
    const struct delayed_owner owner = delayed_owner_of(v);
    buf_add_u8(out, owner.api);
    buf_add_blob(out, owner.name);
    struct cron_source cron = cron_source(v->cron);
    buf_add_blob(out, cron.expression);
    buf_add_blob(out, cron.zone);
    buf_add_u32(out, v->every_s);
    buf_add_u32(out, v->left);
    buf_add_u64(out, v->until_ms);
    buf_add_uvarint(out, v->message.payload.len);
    struct job_set_counts counts;
    bool is_set = machine_set_counts(m, v->id, &counts);
    buf_add_u8(out, is_set);
    buf_add(out, &counts, is_set ? sizeof counts : 0);
}

static struct bytes payload_up_to(const struct delayed_view *v, size_t max)
{
    return v->message.payload.len <= max ? v->message.payload
                                         : (struct bytes){0};
}

static bool row_next(struct reader *r, struct delayed_row *out)
{
    if (!message_row_next(r, &out->message)) {
        return false;
    }
    out->name = reader_blob(r);
    out->owner.api = reader_u8(r) != 0;
    out->owner.name = reader_blob(r);
    out->cron.expression = reader_blob(r);
    out->cron.zone = reader_blob(r);
    out->every_s = reader_u32(r);
    out->left = reader_u32(r);
    out->until_ms = reader_u64(r);
    out->payload_size = reader_uvarint(r);
    out->is_set = reader_u8(r) != 0;
    if (out->is_set) {
        memcpy(&out->counts, reader_bytes(r, sizeof out->counts).p,
               sizeof out->counts);
    }
    return !r->failed;
}

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

static json_t *number_or_null(uint64_t n)
{
    return n == 0 ? json_null() : json_uint(n);
}

static json_t *owner_json(struct delayed_owner owner)
{
    struct buf text = {0};
    buf_add_str(&text, owner.api ? "" : DELAYED_MQTT_OWNER);
    buf_add(&text, owner.name.p, owner.name.len);
    json_t *value = text.len > 0 ? json_bytes(buf_bytes(&text)) : json_null();
    buf_close(&text);
    return value;
}

static json_t *row_json(struct http *h, const struct delayed_row *row,
                        uint64_t now_ms)
{
    const struct message_row *m = &row->message;
    uint64_t interval =
        m->due_ms > m->published_ms ? m->due_ms - m->published_ms : 0;
    uint64_t remaining = m->due_ms > now_ms ? m->due_ms - now_ms : 0;
    json_t *o = message_row_json(m);
    set(o, "node", node_name_json(h, http_self(h)));
    set(o, "delayed_interval", json_uint((interval + 500) / 1000));
    set(o, "delayed_remaining", json_uint((remaining + 999) / 1000));
    set(o, "expected_at", json_deadline(m->due_ms));
    set(o, "delayed_id",
        row->name.len == 0 ? json_null() : json_bytes(row->name));
    set(o, "owner", owner_json(row->owner));
    set(o, "delayed_every", number_or_null(row->every_s));
    if (row->cron.expression.len > 0) {
        set(o, "delayed_cron", json_bytes(row->cron.expression));
        set(o, "delayed_timezone", json_bytes(row->cron.zone));
    }
    set(o, "delayed_times", number_or_null(row->left));
    set(o, "delayed_until", json_time(row->until_ms));
    set(o, "payload_size", json_uint(row->payload_size));
    if (row->is_set) {
        set(o, "job_set", listed_set_counts_json(&row->counts));
    }
    return o;
}

/* ---- listing */
struct delayed_job {
    struct job job;
    struct delayed_walk walk;
    const struct machine *machine; /* during a walk */
    struct page page;
    uint64_t seen; /* matches from the page's first on */
    uint64_t total, now_ms;
    uint64_t count_until_ms; /* see counting.h */
    bool hasnext;
    struct pair last; /* of the page */
    struct buf rows;
    uint64_t id; /* only this one */
    struct bytes username, name; /* delayed_named_job() */
    bool by_owner;
    enum timeout_state state;
    bool was_set;
    struct job_set_counts counts; /* with was_set */
    delayed_named_fn *then;
    uint64_t ticket; /* see replica_can_read_name() */
    bool is_read;
};

static void delayed_drop(struct job *j)
{
    buf_close(&((struct delayed_job *)j)->rows);
}

static struct delayed_job *delayed_job_create(void)
{
    struct delayed_job *d = mem_zalloc(1, sizeof *d);
    d->job.drop = delayed_drop;
    return d;
}

static bool look_at(void *ctx, const struct delayed_view *v)
{
    struct delayed_job *d = ctx;
    d->seen++;
    if (d->seen > d->page.limit) {
        d->hasnext = true;
        return d->count_until_ms != 0;
    }
    d->last = (struct pair){.high = v->due_ms, .low = v->id};
    row_put(&d->rows, d->machine, v, payload_preview(v->message.payload));
    return true;
}

static void list_run(void *owner, struct job *j)
{
    struct delayed_job *d = (struct delayed_job *)j;
    struct delayed *all = machine_delayed(replica_machine(owner));
    d->machine = replica_machine(owner);
    d->total = delayed_count(all);
    d->now_ms = replica_now_ms(owner);
    delayed_walk_on(&d->walk, all);
}

/* Where the next answer begins; NULL at the end. */
static json_t *cursor_of(const struct delayed_job *d)
{
    if (d->hasnext) {
        return delayed_cursor_json(d->last, 0);
    }
    return d->walk.more ? delayed_cursor_json(d->walk.after, d->walk.skip)
                        : NULL;
}

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    struct delayed_row row;
    (void)row_next(in, &row);
    json_t *o = row_json(q->http, &row, ((struct delayed_job *)j)->now_ms);
    set(o, "payload_preview", json_base64(row.message.payload));
    return o;
}

static void list_done(struct request *q, struct job *j)
{
    struct delayed_job *d = (struct delayed_job *)j;
    if (!request_page_fits(q, d->rows.len)) {
        return;
    }
    if (d->walk.more && !delayed_late(q) &&
        (!d->hasnext || clock_boot_ms() < d->count_until_ms)) {
        job_cluster_again(j);
        return;
    }
    uint64_t count =
        delayed_filter_any(&d->walk.filter) ? PAGE_COUNT_UNKNOWN : d->total;
    if (d->count_until_ms != 0 && !d->walk.more) {
        count = d->page.skip - d->walk.skip + d->seen;
    }
    json_t *meta = page_meta(&d->page, count, d->hasnext || d->walk.more);
    json_t *cursor = cursor_of(d);
    if (cursor != NULL) {
        set(meta, "cursor", cursor);
    }
    list_reply(q, j, meta, buf_bytes(&d->rows), next_row);
}

void api_delayed_list_messages(struct request *q)
{
    struct page page;
    struct delayed_filter filter;
    if (request_page(q, &page) && delayed_filter_parse(q, &filter)) {
        struct delayed_job *d = delayed_job_create();
        d->page = page;
        if (delayed_filter_any(&filter)) {
            d->count_until_ms = counting_deadline_ms(&q->query);
        }
        if (filter.cursor.set) {
            d->page.skip = filter.cursor.skip;
        }
        delayed_walk_init(&d->walk, &filter);
        d->walk.skip = d->page.skip;
        d->walk.visit = look_at;
        d->walk.ctx = d;
        job_cluster(q->http, q, &d->job, list_run, list_done);
    }
}

/* ---- one message */

static void get_run(void *owner, struct job *j)
{
    struct delayed_job *d = (struct delayed_job *)j;
    struct delayed_view v;
    d->now_ms = replica_now_ms(owner);
    if (delayed_get(machine_delayed(replica_machine(owner)), d->id, &v)) {
        row_put(&d->rows, replica_machine(owner), &v,
                payload_up_to(&v, PAYLOAD_SHOWN_MAX));
    }
}

static void get_done(struct request *q, struct job *j)
{
    struct delayed_job *d = (struct delayed_job *)j;
    struct reader r = reader_of(buf_bytes(&d->rows));
    struct delayed_row row;
    if (!row_next(&r, &row)) {
        delayed_not_found(q);
        return;
    }
    json_t *o = row_json(q->http, &row, d->now_ms);
    set(o, "payload",
        row.payload_size > PAYLOAD_SHOWN_MAX
            ? json_string("PAYLOAD_TOO_LARGE")
            : json_base64(row.message.payload));
    request_reply(q, 200, o);
}

void api_delayed_get_message(struct request *q)
{
    uint64_t id;
    if (delayed_take_id(q, &id)) {
        struct delayed_job *d = delayed_job_create();
        d->id = id;
        job_cluster(q->http, q, &d->job, get_run, get_done);
    }
}

static void named_run(void *owner, struct job *j)
{
    struct delayed_job *d = (struct delayed_job *)j;
    struct delayed_view v;
    d->now_ms = replica_now_ms(owner);
    struct timeout_name name = timeout_name_of(&(struct command_publish){
        .username = d->username, .delayed_id = d->name});
    name.by_administrator |= d->by_owner;
    if (timeout_name_find(replica_machine(owner), &name, &v)) {
        row_put(&d->rows, replica_machine(owner), &v,
                payload_up_to(&v, NAMED_PAYLOAD_MAX));
        buf_add_u8(&d->rows, v.message.retain);
    } else {
        d->state =
            timeout_name_end(replica_machine(owner), &name, d->now_ms).state;
        d->was_set =
            (d->state == TIMEOUT_FIRED || d->state == TIMEOUT_CANCELLED) &&
            set_ends_get(replica_machine(owner), &name, d->now_ms, &d->counts);
    }
}

static void named_done(struct request *q, struct job *j)
{
    const struct delayed_job *d = (struct delayed_job *)j;
    struct reader r = reader_of(buf_bytes(&d->rows));
    struct delayed_row row;
    json_t *o = NULL;
    if (row_next(&r, &row)) {
        o = row_json(q->http, &row, d->now_ms);
        set(o, "retain", json_boolean(reader_u8(&r)));
        if (row.message.payload.len > 0) {
            set(o, "payload", json_base64(row.message.payload));
            set(o, "payload_encoding", json_string("base64"));
        }
    }
    json_t *counts = d->was_set ? listed_set_counts_json(&d->counts) : NULL;
    d->then(q, o, (struct delayed_end){d->state, counts});
    json_decref(counts);
}

struct job *delayed_named_job(struct bytes username, struct bytes name,
                              bool by_owner, delayed_named_fn *then)
{
    struct delayed_job *d = delayed_job_create();
    d->username = username;
    d->name = name;
    d->by_owner = by_owner;
    d->then = then;
    d->job.run = named_run;
    d->job.done = named_done;
    return &d->job;
}

static void look_up_run(void *owner, struct job *j)
{
    struct delayed_job *d = (struct delayed_job *)j;
    const struct timeout_name name = timeout_name_of(&(struct command_publish){
        .username = d->username, .delayed_id = d->name});
    d->is_read = replica_can_read_name(owner, &name, &d->ticket);
    if (d->is_read) {
        named_run(owner, j);
    }
}

static void look_up_done(struct request *q, struct job *j)
{
    if (((const struct delayed_job *)j)->is_read) {
        named_done(q, j);
    } else {
        job_cluster_poll(j, DISK_POLL_MS);
    }
}

void delayed_look_up(struct request *q, struct bytes username,
                     struct bytes name, bool by_owner, delayed_named_fn *then)
{
    job_cluster(q->http, q, delayed_named_job(username, name, by_owner, then),
                look_up_run, look_up_done);
}

struct settler_job {
    struct job job;
    struct bytes name;
    json_t *answer;
};

static void settler_run(void *owner, struct job *j)
{
    struct settler_job *s = (struct settler_job *)j;
    struct delayed_owner found;
    if (timeout_find_settler(replica_machine(owner), s->name,
                             replica_now_ms(owner), &found)) {
        set(s->answer, "settled_for", owner_json(found));
    }
}

static void settler_done(struct request *q, struct job *j)
{
    const struct settler_job *s = (const struct settler_job *)j;
    struct bytes owner = json_get_bytes(s->answer, "settled_for");
    if (owner.len > 0) {
        char *text = mem_printf(
            "no delayed message is named \"%s\"; its state is unknown for this "
            "owner, but settled for the owner %s",
            BYTES_TEXT(s->name), BYTES_TEXT(owner));
        set(s->answer, "message", json_bytes(bytes_str(text)));
        mem_free(text);
    }
    request_reply(q, 404, json_incref(s->answer));
}

static void settler_drop(struct job *j)
{
    json_decref(((struct settler_job *)j)->answer);
}

void delayed_reply_unknown(struct request *q, struct bytes name, json_t *answer)
{
    struct settler_job *s = mem_zalloc(1, sizeof *s);
    s->job.drop = settler_drop;
    s->name = name;
    s->answer = answer;
    job_cluster(q->http, q, &s->job, settler_run, settler_done);
}

/* ---- how many there are, and the limit: a setting of the cluster */
struct config_job {
    struct job job;
    uint64_t max, count, next_ms;
};

static void config_run(void *owner, struct job *j)
{
    struct config_job *c = (struct config_job *)j;
    struct machine *m = replica_machine(owner);
    const struct delayed *all = machine_delayed(m);
    if (!text_number(machine_setting(m, bytes_str(SETTING_MAX)), &c->max)) {
        c->max = 0;
    }
    c->count = delayed_count(all);
    c->next_ms = c->count == 0 ? 0 : delayed_next(all);
}

static void config_done(struct request *q, struct job *j)
{
    const struct config_job *c = (struct config_job *)j;
    bool publish = q->http->limits.delayed_expiry_from_publish;
    json_t *o = json_object();
    set(o, "enable", json_true());
    set(o, "max_delayed_messages", json_uint(c->max));
    set(o, "delayed_expiry", json_string(publish ? "publish" : "fire"));
    set(o, "count", json_uint(c->count));
    set(o, "next_expected_at", json_deadline(c->next_ms));
    request_reply(q, 200, o);
}

void api_delayed_config(struct request *q)
{
    struct config_job *c = mem_zalloc(1, sizeof *c);
    job_cluster(q->http, q, &c->job, config_run, config_done);
}

static void configured(struct request *q, struct job *j)
{
    if (((struct submit *)j)->status != 0) {
        request_unconfirmed(q);
    } else {
        api_delayed_config(q);
    }
}

void api_delayed_configure(struct request *q)
{
    if (!request_wants_object(q)) {
        return;
    }
    const json_t *enable = json_object_get(q->body, "enable");
    const json_t *max = json_object_get(q->body, "max_delayed_messages");
    if (enable != NULL && !json_is_true(enable)) {
        request_error(q, 400, "BAD_REQUEST",
                      "delayed publishing cannot be disabled");
    } else if (!json_is_integer(max) || json_integer_value(max) < 0) {
        request_error(
            q, 400, "BAD_REQUEST",
            "max_delayed_messages is required: an integer, or 0 for no limit");
    } else {
        char text[24];
        (void)snprintf(text, sizeof text, "%lld",
                       (long long)json_integer_value(max));
        struct command c = {.type = COMMAND_SETTING,
                            .setting = {.name = bytes_str(SETTING_MAX),
                                        .value = bytes_str(text)}};
        job_submit(q, &c, 0, configured);
    }
}

#include "admin/http/messages/peek.h"

#include "admin/http/core/context.h"
#include "admin/http/core/counting.h"
#include "admin/http/core/dates.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/messages/letter_filter.h"
#include "admin/http/messages/listed_message.h"
#include "admin/http/messages/listed_set.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/identity.h"
#include "broker/mqtt/step_tag.h"
#include "broker/replica/backlog.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/routing/letters.h"
#include "broker/state/routing/refused_letters.h"

#include <inttypes.h>

#define BUSY_RETRY_MS 20u
#define SEARCH_MS     2000u /* then it answers with a cursor */

struct peek {
    struct job job;
    struct bytes name;
    struct page page;
    struct payload_form payload;
    bool letters;
    bool has_cursor;
    uint64_t cursor; /* the id of the first dead letter to list */
    struct letter_filter filter;
    bool filtered;
    uint64_t search_until_ms; /* boot time */
    uint64_t count_until_ms;  /* see counting.h */
    uint64_t beyond;          /* matches after the page */
    uint64_t next_id;         /* the first of those */

    struct replica *replica;
    bool started, found;
    uint64_t total, skip, count;
    uint32_t lane, position; /* where the next read begins */
    bool more;               /* the lane continues there */
    int status;              /* of the last read */
    uint32_t sides_done;     /* a group's side lanes up to this are listed */
    bool main_done;          /* and so is its main lane */
    struct buf rows;
};

static void peek_drop(struct job *j)
{
    buf_close(&((struct peek *)j)->rows);
}

/* ---- on the cluster thread */

static void add_message(struct peek *p, uint64_t id,
                        const struct message_parts *m)
{
    buf_add_u64(&p->rows, p->letters ? id : identity_number(m->publisher, id));
    listed_message_put(&p->rows, m, &p->payload);
    p->count++;
}

/* `retry_ms` is the end of the job's back-off, or 0. `job_id` is 0 for a job
 * that has not yet been read from disk. */
static void add_attempts(struct peek *p, uint64_t job_id, uint64_t retry_ms,
                         struct group_attempts attempts)
{
    buf_add_u64(&p->rows, job_id);
    buf_add_u64(&p->rows, retry_ms);
    buf_add_u16(&p->rows, attempts.count);
    buf_add_blob(&p->rows, attempts.last_error);
}

static void add_stored_attempts(struct peek *p, const struct lane_item *item)
{
    struct machine *m = replica_machine(p->replica);
    const struct lane *lane = lanes_get(machine_lanes(m), p->lane);
    struct lane_job job;
    if (lane == NULL || !lane_job_decode(&job, lane, item->record.note)) {
        job = (struct lane_job){0};
    }
    add_attempts(p, job.id, job.due_ms,
                 groups_history_attempts(machine_groups(m), job.history));
    listed_set_put(&p->rows, m, item->record.marks.set);
}

static bool add_record(void *ctx, const struct lane_item *item)
{
    struct peek *p = ctx;
    struct letter letter;
    if (p->filtered && !(letter_decode(&letter, p->lane, item) &&
                         letter_filter_matches(&p->filter, &letter))) {
        return true;
    }
    if (p->count == p->page.limit) {
        bool counts = p->filtered && p->count_until_ms != 0;
        if (counts && p->beyond++ == 0) {
            p->next_id = letter.id;
        }
        return counts;
    }
    if (p->skip > 0) {
        p->skip--;
    } else if (!p->letters) {
        add_message(p, item->record.id, &item->record.message);
        add_stored_attempts(p, item);
    } else if (letter_decode(&letter, p->lane, item)) {
        add_message(p, letter.id, &letter.message);
        const struct message_id id = identity_of(&letter.message, 0).id;
        buf_add_u64(&p->rows, id.time_ms);
        buf_add_u64(&p->rows, id.number);
        buf_add_u8(&p->rows, (uint8_t)letter.reason);
        buf_add_u8(&p->rows, refused_letter_obstacle(&letter) == TICKET_CAUSES);
        buf_add_u32(&p->rows, letter.deliveries);
        buf_add_u64(&p->rows, letter.dead_ms);
        buf_add_blob(&p->rows, letter.consumer);
        buf_add_blob(&p->rows, timer_tag_decode(letter.message.publisher).name);
        buf_add_blob(&p->rows, step_tag_decode(letter.message.step_tag).name);
        buf_add_blob(&p->rows, letter.address);
        buf_add_blob(&p->rows, letter.publisher.client_id);
        buf_add_blob(&p->rows, letter.publisher.username);
        buf_add_blob(&p->rows, letter.error);
    }
    return true;
}

static void add_entries(struct peek *p, const struct ordered *entries)
{
    size_t i = p->skip < entries->count ? (size_t)p->skip : entries->count;
    p->skip -= i;
    for (; i < entries->count && p->count < p->page.limit; i++) {
        const struct group_entry *e = ordered_nth(entries, i);
        const struct message *m = e->body->message;
        const struct message_parts parts = {.topic = message_topic(m),
                                            .payload = message_payload(m),
                                            .publisher = message_publisher(m),
                                            .qos = e->qos,
                                            .published_ms = m->published_ms};
        add_message(p, e->body->row.key, &parts);
        add_attempts(
            p, e->row.key, groups_is_in_backoff(e) ? e->assigned_ms : 0,
            (struct group_attempts){e->deliveries, groups_last_error(e)});
        listed_set_put(&p->rows, replica_machine(p->replica), e->marks.set);
    }
}

static void seek(struct peek *p, const struct lane *lane)
{
    p->lane = (uint32_t)lane->row.key;
    p->position = lane->front;
    p->more = true;
    if (p->has_cursor && p->cursor >> 32 == p->lane) {
        p->position = (uint32_t)p->cursor;
    } else if (p->skip >= lane->count && p->count_until_ms == 0) {
        p->more = false;
    } else if (!p->filtered && lane->count == lane_span(lane)) { /* no holes */
        p->position += (uint32_t)p->skip;
        p->skip = 0;
    }
}

static void start(struct peek *p, struct machine *m)
{
    const struct group *group = groups_named(machine_groups(m), p->name);
    const struct lane *lane = NULL;
    p->started = true;
    if (p->letters) {
        lane = lanes_find(machine_lanes(m), p->name);
        p->total = lane == NULL ? 0 : lane->count;
    } else if (group != NULL) {
        p->total = group_waiting(group);
        add_entries(p, &group->waiting);
        add_entries(p, &group->deferred);
    }
    p->found = group != NULL || lane != NULL ||
               (p->letters && (letters_are_groupless(p->name) ||
                               bridge_owns_letters(m, p->name)));
    if (lane != NULL) {
        seek(p, lane);
    }
}

/* A group's side lanes come in order of number, and then its main lane. */
static void seek_next_lane(struct peek *p, struct machine *m)
{
    const struct group *group = groups_named(machine_groups(m), p->name);
    while (group != NULL && !p->more && !p->main_done) {
        const struct lane *lane = lane_sides_after(group->sides, p->sides_done);
        lane = lane != NULL ? lane : group->lane;
        if (lane == NULL) {
            break;
        }
        p->sides_done = (uint32_t)lane->row.key;
        p->main_done = lane == group->lane;
        seek(p, lane);
        p->skip -= p->more ? 0 : lane->count;
    }
    p->main_done = p->main_done || !p->more;
}

static void lane_listed(void *ctx, int status, bool more, uint32_t next)
{
    struct peek *p = ctx;
    p->status = status;
    if (status == 0) {
        p->more = more;
        p->position = next;
    }
    job_back(&p->job);
}

static void peek_run(void *owner, struct job *j)
{
    struct peek *p = (struct peek *)j;
    p->replica = owner;
    if (!p->started) {
        start(p, replica_machine(owner));
    }
    if (!p->letters) {
        seek_next_lane(p, replica_machine(owner));
    }
    if (!p->more || (p->count == p->page.limit && p->count_until_ms == 0)) {
        job_back(j);
        return;
    }
    const struct lane_listing listing = {.lane = p->lane,
                                         .from = p->position,
                                         .item = add_record,
                                         .done = lane_listed,
                                         .ctx = p};
    replica_list_lane(owner, &listing);
}

/* ---- the response */

static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

/* As the history shows it. A message that was never stored has none. */
static json_t *read_message_id(struct reader *in)
{
    uint64_t time_ms = reader_u64(in);
    uint64_t number = reader_u64(in);
    return number == 0
               ? json_null()
               : json_sprintf("%016" PRIx64 "%016" PRIx64, time_ms, number);
}

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    const struct peek *p = (const struct peek *)j;
    json_t *o = json_object();
    set(o, p->letters ? "id" : "msgid", json_id(reader_u64(in)));
    listed_message_read(o, in, &p->payload);
    if (p->letters) {
        set(o, "msgid", read_message_id(in));
        set(o, "reason", json_string(letter_reason_name(reader_u8(in))));
        set(o, "replayable", json_boolean(reader_u8(in)));
        set(o, "deliveries", json_uint(reader_u32(in)));
        set(o, "dead_at", json_event(reader_u64(in)));
        static const char *const texts[] = {"last_consumer", "delayed_id",
                                            "settles",       "published_to",
                                            "clientid",      "username"};
        for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
            struct bytes text = reader_blob(in);
            set(o, texts[i], text.len == 0 ? json_null() : json_bytes(text));
        }
    } else {
        uint64_t job_id = reader_u64(in);
        set(o, "job_id",
            job_id == 0 ? json_null() : json_sprintf("%" PRIu64, job_id));
        set(o, "retry_at", json_deadline(reader_u64(in)));
        set(o, "deliveries", json_uint(reader_u16(in)));
    }
    listed_message_set_error(o, reader_blob(in));
    if (!p->letters) {
        listed_set_read(o, in);
    }
    return o;
}

/* The next id, and after a '-' the matches that are still to be skipped. */
static json_t *cursor_json(const struct peek *p)
{
    uint64_t id =
        p->beyond > 0 ? p->next_id : (uint64_t)p->lane << 32 | p->position;
    return p->skip == 0 ? json_id(id)
                        : json_sprintf("%016llx-%llx", (unsigned long long)id,
                                       (unsigned long long)p->skip);
}

static bool parse_cursor(struct peek *p, struct bytes text)
{
    const uint8_t *dash = memchr(text.p, '-', text.len);
    size_t len = dash == NULL ? text.len : (size_t)(dash - text.p);
    p->skip = 0;
    return text_hex(bytes_of(text.p, len), &p->cursor) &&
           (dash == NULL ||
            text_hex(bytes_of(dash + 1, text.len - len - 1), &p->skip));
}

static void reply(struct request *q, struct job *j)
{
    const struct peek *p = (const struct peek *)j;
    bool hasnext = p->letters ? p->more || p->beyond > 0
                              : p->page.skip + p->count < p->total;
    uint64_t count = p->filtered ? PAGE_COUNT_UNKNOWN : p->total;
    if (p->count_until_ms != 0 && !p->more) {
        count = p->page.skip - p->skip + p->count + p->beyond;
    }
    json_t *meta = page_meta(&p->page, count, hasnext);
    if (p->letters && hasnext) {
        set(meta, "cursor", cursor_json(p));
    }
    list_reply(q, j, meta, buf_bytes(&p->rows), next_row);
}

static void peek_done(struct request *q, struct job *j);

static void peek_again(struct request *q, struct job *j)
{
    job_cluster_on(q->http, q, j, peek_run, peek_done);
}

static void peek_done(struct request *q, struct job *j)
{
    const struct peek *p = (const struct peek *)j;
    if (!p->found) {
        request_error(q, 404, "NOT_FOUND", "shared group \"%s\" not found",
                      BYTES_TEXT(p->name));
    } else if (p->status != 0) {
        job_pause(j, BUSY_RETRY_MS, peek_again); /* until the deadline */
    } else if ((p->more || (!p->letters && !p->main_done)) &&
               (p->count < p->page.limit ||
                clock_boot_ms() < p->count_until_ms) &&
               !(p->filtered && clock_boot_ms() >= p->search_until_ms)) {
        peek_again(q, j);
    } else {
        reply(q, j);
    }
}

/* ---- the request */

static void peek(struct request *q, struct bytes name, bool letters)
{
    struct bytes cursor = query_get(&q->query, "cursor");
    struct peek p = {.job.drop = peek_drop,
                     .name = name,
                     .letters = letters,
                     .has_cursor = cursor.len > 0};
    if (!request_page(q, &p.page) ||
        (letters && !letter_filter_parse(&p.filter, q))) {
        return;
    }
    p.filtered = letters && !letter_filter_is_empty(&p.filter);
    p.search_until_ms = clock_boot_ms() + SEARCH_MS;
    p.count_until_ms = p.filtered ? counting_deadline_ms(&q->query) : 0;
    p.skip = p.page.skip;
    if (p.has_cursor && !parse_cursor(&p, cursor)) {
        request_bad_cursor(q, cursor);
        return;
    }
    if (!payload_form_parse(&p.payload, q)) {
        return;
    }
    peek_again(q, mem_dup(&p, sizeof p));
}

void peek_backlog(struct request *q, struct bytes name)
{
    peek(q, name, false);
}

void peek_dead_letters(struct request *q, struct bytes name)
{
    peek(q, name, true);
}

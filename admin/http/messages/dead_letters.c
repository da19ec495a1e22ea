/* Dead letters of shared groups, unmatched and misaddressed messages:
 * listing, replaying and deleting them. */
#include "admin/http/core/context.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/refusal.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/messages/group_walk.h"
#include "admin/http/messages/handlers.h"
#include "admin/http/messages/letter_ids.h"
#include "admin/http/messages/peek.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/reason.h"
#include "broker/state/ground/store/lanes_named.h"
#include "broker/state/model/tickets.h"
#include "broker/state/routing/letters.h"

#define WAIT_MS 2000u /* for the leader to carry a request out */
#define POLL_MS 10u

/* Returns false after answering 400. */
static bool find_name(struct request *q, struct bytes *name)
{
    if (q->parameters.count == 0) {
        bool unmatched = strstr(q->route->pattern, "/unmatched") != NULL;
        *name = bytes_str(unmatched ? LETTERS_UNMATCHED : LETTERS_MISADDRESSED);
        return true;
    }
    return group_name_parse(q, name);
}

void api_group_messages(struct request *q)
{
    struct bytes name;
    if (find_name(q, &name)) {
        peek_backlog(q, name);
    }
}

void api_dead_letters_list(struct request *q)
{
    struct bytes name;
    if (find_name(q, &name)) {
        peek_dead_letters(q, name);
    }
}

/* ---- GET /dead_letters: also of groups that no longer exist */

struct summary {
    struct group_walk walk;
    struct page page;
    uint64_t total;
    struct buf rows;
};

static void summary_drop(struct job *j)
{
    buf_close(&((struct summary *)j)->rows);
}

static void summary_put(struct summary *s, const struct lane *lane)
{
    buf_add_blob(&s->rows, buf_bytes(&lane->name));
    buf_add_u64(&s->rows, lane->count);
    buf_add_u64(&s->rows, lane->bytes);
}

/* A tenant's page cannot be found by its position among all lists. */
static void summary_visit(struct group_walk *w, const struct lane *lane)
{
    struct summary *s = (struct summary *)w;
    if (s->total >= s->page.skip && s->total - s->page.skip < s->page.limit &&
        s->rows.len <= REQUEST_PAGE_BYTES_MAX) {
        summary_put(s, lane);
    }
    s->total++;
}

static void summary_run(void *owner, struct job *j)
{
    struct summary *s = (struct summary *)j;
    const struct lanes *lanes = machine_lanes(replica_machine(owner));
    s->total = lanes_named_count(lanes);
    if (s->page.skip >= s->total) {
        return;
    }
    const struct lane *first = lanes_named_at(lanes, (size_t)s->page.skip);
    struct ordered_pos pos = lanes_named_seek(lanes, buf_bytes(&first->name));
    for (uint64_t i = s->page.skip;
         i < s->total && i < s->page.skip + s->page.limit &&
         s->rows.len <= REQUEST_PAGE_BYTES_MAX;
         i++) {
        summary_put(s, lanes_named_next(lanes, &pos));
    }
}

static json_t *next_summary(struct request *q, struct job *j, struct reader *in)
{
    json_t *o = json_object();
    json_object_set_new(o, "subscription", json_bytes(reader_blob(in)));
    json_object_set_new(o, "count", json_uint(reader_u64(in)));
    json_object_set_new(o, "bytes", json_uint(reader_u64(in)));
    return o;
}

static void summary_done(struct request *q, struct job *j)
{
    const struct summary *s = (const struct summary *)j;
    if (!request_page_fits(q, s->rows.len)) {
        return;
    }
    bool hasnext = s->page.skip + s->page.limit < s->total;
    list_reply(q, j, page_meta(&s->page, s->total, hasnext),
               buf_bytes(&s->rows), next_summary);
}

void api_dead_letters_summary(struct request *q)
{
    static const struct group_walk_steps steps = {.visit_letters =
                                                      summary_visit,
                                                  .done = summary_done,
                                                  .drop = summary_drop};
    struct page page;
    if (!request_page(q, &page)) {
        return;
    }
    struct summary *s = mem_zalloc(1, sizeof *s);
    s->page = page;
    if (q->scope != NULL) {
        group_walk_start(q->http, q, &s->walk, &steps);
    } else {
        s->walk.job.drop = summary_drop;
        job_cluster(q->http, q, &s->walk.job, summary_run, summary_done);
    }
}

/* ---- replaying and deleting */

/* The request's state. */
struct selection {
    struct bytes name;
    struct buf ids; /* empty: all */
};

static void selection_close(void *state)
{
    buf_close(&((struct selection *)state)->ids);
}

struct progress {
    struct job job;
    struct bytes name;
    uint64_t ticket;    /* 0: a deletion, or the feature level is below 3 */
    uint64_t changed;   /* without a ticket: the letters that were scheduled */
    uint64_t remaining; /* all letters of this name */
    uint64_t left[TICKET_CAUSES];
    uint64_t until_ms; /* boot time */
    bool pending, full;
    bool unknown; /* no group and no list has this name */
};

static void reply_changed(struct request *q, const struct progress *p)
{
    bool replay = q->method == HTTP_POST;
    q->deletes = !replay;
    q->deleted = p->changed;
    json_t *o = json_pack("{s:I,s:b}", replay ? "replayed" : "deleted",
                          (json_int_t)p->changed, "pending", p->pending);
    if (replay) {
        json_object_set_new(o, "remaining", json_uint(p->remaining));
        json_object_set_new(o, "group_full", json_boolean(p->full));
    }
    static const char *const causes[TICKET_CAUSES] = {
        [TICKET_DENIED] = "denied",
        [TICKET_AMBIGUOUS] = "ambiguous",
        [TICKET_TOO_LARGE] = "too_large",
        [TICKET_UNREPLAYABLE] = "unreplayable",
        [TICKET_REPLACED] = "replaced"};
    for (size_t i = 0; i < TICKET_CAUSES; i++) {
        if (p->left[i] > 0) {
            json_object_set_new(o, causes[i], json_uint(p->left[i]));
        }
    }
    if (p->unknown && p->changed == 0) {
        request_warn(q, "\"%s\" is not a group, and has no dead letters",
                     BYTES_TEXT(p->name));
    }
    request_reply(q, p->pending ? 202 : 200, o);
}

static void progress_run(void *owner, struct job *j)
{
    struct progress *p = (struct progress *)j;
    struct machine *m = replica_machine(owner);
    const struct lane *lane = lanes_find(machine_lanes(m), p->name);
    p->remaining = lane != NULL ? lane->count : 0;
    p->pending = lane != NULL && lane->request_count > 0;
    p->unknown = lane == NULL && !letters_are_groupless(p->name) &&
                 groups_named(machine_groups(m), p->name) == NULL;
    if (p->ticket == 0) {
        return;
    }
    struct ticket_outcome outcome = ticket_outcome(m, p->name, p->ticket);
    p->pending = outcome.pending;
    if (outcome.known) {
        p->changed = outcome.done;
        memcpy(p->left, outcome.left, sizeof p->left);
        p->full = outcome.full;
    }
}

static void progress_done(struct request *q, struct job *j)
{
    const struct progress *p = (const struct progress *)j;
    if (p->pending && clock_boot_ms() < p->until_ms) {
        job_cluster_poll(j, POLL_MS);
    } else {
        reply_changed(q, p);
    }
}

static void await_progress(struct request *q, uint64_t scheduled,
                           uint64_t ticket)
{
    struct progress *p = mem_zalloc(1, sizeof *p);
    *p = (struct progress){.name = ((const struct selection *)q->state)->name,
                           .ticket = ticket,
                           .changed = ticket == 0 ? scheduled : 0,
                           .until_ms = clock_boot_ms() + WAIT_MS};
    request_hurry(q, REQUEST_TIMEOUT_MS);
    job_cluster(q->http, q, &p->job, progress_run, progress_done);
}

static void committed(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    const struct selection *selection = q->state;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (s->ignored) {
        await_progress(q, 0, 0);
    } else if (s->reason == REASON_NO_MATCHING_SUBSCRIBERS) {
        request_error(q, 409, "CONFLICT",
                      "group \"%s\" has no consumer and is not declared; start "
                      "a consumer, or declare the group, and retry",
                      BYTES_TEXT(selection->name));
    } else if (s->reason != REASON_SUCCESS) {
        request_refuse(
            q, REASON_SERVER_BUSY,
            "too many replays or deletions are pending; retry later");
    } else {
        await_progress(q, s->id, s->ticket);
    }
}

/* Returns false after answering 400. Skips an id that is already listed. */
static bool add_id(struct request *q, struct buf *ids, struct bytes text)
{
    uint64_t id = 0;
    struct reader listed = reader_of(buf_bytes(ids));
    if (!text_hex(text, &id)) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid id \"%s\"; use the id field of a dead letter",
                      BYTES_TEXT(text));
        return false;
    }
    while (reader_left(&listed) > 0) {
        if (reader_u64(&listed) == id) {
            return true;
        }
    }
    if (ids->len / sizeof id == LANE_REQUESTS_MAX) {
        request_error(q, 400, "BAD_REQUEST",
                      "too many ids; send at most %u per request",
                      LANE_REQUESTS_MAX);
        return false;
    }
    buf_add_u64(ids, id);
    return true;
}

static bool collect_ids(struct request *q, struct buf *ids)
{
    const json_t *list = json_object_get(q->body, "ids");
    bool valid = true;
    for (size_t i = 0; valid && i < json_array_size(list); i++) {
        const json_t *id = json_array_get(list, i);
        valid = add_id(q, ids,
                       bytes_of(json_string_value(id), json_string_length(id)));
    }
    for (size_t i = 0; valid && i < q->query.count; i++) {
        if (bytes_equal_str(q->query.v[i].name, "id")) {
            valid = add_id(q, ids, q->query.v[i].value);
        }
    }
    return valid;
}

static void submit_change(struct request *q)
{
    const struct selection *s = q->state;
    const struct command c = {.type = COMMAND_LETTERS,
                              .letters = {.name = s->name,
                                          .replay = q->method == HTTP_POST,
                                          .all = s->ids.len == 0,
                                          .ids = buf_bytes(&s->ids)}};
    if (job_may_submit(q->http, 1, s->ids.len)) {
        job_submit(q, &c, 0, committed);
    } else {
        request_refuse_change(q);
    }
}

/* POST replays. DELETE deletes, and is idempotent: it skips unknown ids. */
void api_dead_letters_change(struct request *q)
{
    struct selection *s = request_state(q, sizeof *s, selection_close);
    if (!find_name(q, &s->name) || !collect_ids(q, &s->ids)) {
        return;
    }
    bool owns_list = q->scope == NULL || !letters_are_groupless(s->name);
    bool is_strict = q->method == HTTP_POST &&
                     !json_is_true(json_object_get(q->body, "ignore_missing"));
    if (s->ids.len > 0 && (is_strict || !owns_list)) {
        letter_ids_require(q, s->name, buf_bytes(&s->ids), submit_change);
    } else if (s->ids.len == 0 && json_object_get(q->body, "ids") != NULL) {
        await_progress(q, 0, 0);
    } else if (!owns_list) {
        request_error(q, 403, "UNAUTHORIZED_TENANT",
                      "all tenants share this list, so this login must select "
                      "its messages: send their ids, or use --topic");
    } else {
        submit_change(q);
    }
}

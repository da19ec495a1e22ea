/* GET /backlogs: the work that waits longest, however many groups there are. */
#include "admin/http/core/context.h"
#include "admin/http/messages/group_row.h"
#include "admin/http/messages/group_walk.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/walk/ranking.h"
#include "base/mem.h"
#include "broker/state/model/tenants.h"
#include "broker/state/quota/quota.h"

#define LISTED     5U
#define WAITING_MS 10000U /* a younger backlog is ordinary traffic */
#define LATE_MS    5000U  /* after a delayed message's due time */

struct survey {
    struct group_walk walk;
    struct ranking by_size, by_age, by_letters;
    struct buf largest, oldest; /* group_row_put() */
    struct buf letters;         /* subscription, count, bytes */
    uint64_t groups, letter_groups;
    uint64_t late, late_ms;
    struct {
        uint64_t groups, waiting, inflight, dead_letters, delayed;
    } totals;
};

static void survey_drop(struct job *j)
{
    struct survey *s = (struct survey *)j;
    buf_close(&s->largest);
    buf_close(&s->oldest);
    buf_close(&s->letters);
}

static void survey_group(struct group_walk *w, struct group *g)
{
    struct survey *s = (struct survey *)w;
    uint64_t oldest_ms = group_oldest_ms(g);
    if (!g->policy.stream) {
        s->totals.groups++;
        s->totals.waiting += group_depth(g);
        s->totals.inflight += group_inflight(g);
    }
    if (oldest_ms != 0 && oldest_ms + WAITING_MS <= w->now_ms) {
        s->groups++;
        (void)ranking_add(&s->by_size, LISTED, g->row.key,
                          group_depth(g) + group_inflight(g));
        (void)ranking_add(&s->by_age, LISTED, g->row.key,
                          UINT64_MAX - oldest_ms);
    }
}

static void survey_letters(struct group_walk *w, const struct lane *lane)
{
    struct survey *s = (struct survey *)w;
    s->letter_groups++;
    s->totals.dead_letters += lane->count;
    (void)ranking_add(&s->by_letters, LISTED, lane->row.key, lane->count);
}

static void put_letters(struct survey *s, const struct lanes *lanes)
{
    for (size_t i = 0; i < s->by_letters.count; i++) {
        const struct lane *lane =
            lanes_get(lanes, (uint32_t)s->by_letters.v[i].id);
        if (lane == NULL || lane->name.len == 0) {
            continue; /* it has ended meanwhile */
        }
        buf_add_blob(&s->letters, buf_bytes(&lane->name));
        buf_add_u64(&s->letters, lane->count);
        buf_add_u64(&s->letters, lane->bytes);
    }
}

static void survey_delayed(struct survey *s, const struct delayed *delayed)
{
    uint64_t next_ms = delayed_next(delayed);
    s->totals.delayed = delayed_count(delayed);
    if (next_ms < s->walk.now_ms && s->walk.now_ms - next_ms > LATE_MS) {
        s->late_ms = s->walk.now_ms - next_ms;
        delayed_density(delayed, next_ms, s->late_ms - LATE_MS, &s->late, 1);
    }
}

/* By publisher, because a count by topic would read every message. */
static uint64_t count_delayed_of(const struct machine *m,
                                 const struct tenant *t)
{
    const struct holdings *all = machine_quotas(m)->holdings;
    const struct holder *h =
        holdings_find(all, (struct holder_id){HOLDER_TENANT, t->name});
    return h != NULL ? holdings_use(all, h, USE_DELAYED) : 0;
}

static void survey_finish(void *owner, struct job *j)
{
    struct survey *s = (struct survey *)j;
    struct machine *m = replica_machine(owner);
    group_walk_put_rows(&s->walk, &s->by_size, &s->largest);
    group_walk_put_rows(&s->walk, &s->by_age, &s->oldest);
    put_letters(s, machine_lanes(m));
    if (s->walk.scope == NULL) {
        survey_delayed(s, machine_delayed(m));
    } else {
        s->totals.delayed = count_delayed_of(m, s->walk.scope);
    }
}

static json_t *groups_json(const struct buf *rows, uint64_t now_ms)
{
    json_t *list = json_array();
    struct reader in = reader_of(buf_bytes(rows));
    struct group_row row;
    while (group_row_next(&in, &row)) {
        json_array_append_new(list, group_row_json(&row, now_ms));
    }
    return list;
}

static json_t *letters_json(const struct buf *rows)
{
    json_t *list = json_array();
    struct reader in = reader_of(buf_bytes(rows));
    while (reader_left(&in) > 0) {
        json_t *o = json_object();
        json_object_set_new(o, "subscription", json_bytes(reader_blob(&in)));
        json_object_set_new(o, "count", json_uint(reader_u64(&in)));
        json_object_set_new(o, "bytes", json_uint(reader_u64(&in)));
        json_array_append_new(list, o);
    }
    return list;
}

static json_t *totals_json(const struct survey *s)
{
    json_t *o = json_object();
    json_object_set_new(o, "groups", json_uint(s->totals.groups));
    json_object_set_new(o, "waiting", json_uint(s->totals.waiting));
    json_object_set_new(o, "inflight", json_uint(s->totals.inflight));
    json_object_set_new(o, "dead_letters", json_uint(s->totals.dead_letters));
    json_object_set_new(o, "delayed", json_uint(s->totals.delayed));
    return o;
}

static void survey_done(struct request *q, struct job *j)
{
    const struct survey *s = (const struct survey *)j;
    json_t *o = json_object();
    json_object_set_new(o, "groups", json_uint(s->groups));
    json_object_set_new(o, "largest", groups_json(&s->largest, s->walk.now_ms));
    json_object_set_new(o, "oldest", groups_json(&s->oldest, s->walk.now_ms));
    json_object_set_new(o, "dead_letter_groups", json_uint(s->letter_groups));
    json_object_set_new(o, "dead_letters", letters_json(&s->letters));
    json_object_set_new(o, "delayed_late", json_uint(s->late));
    json_object_set_new(o, "delayed_late_s", json_uint(s->late_ms / 1000));
    json_object_set_new(o, "totals", totals_json(s));
    request_reply(q, 200, o);
}

void api_backlogs_get(struct request *q)
{
    static const struct group_walk_steps steps = {.visit = survey_group,
                                                  .visit_letters =
                                                      survey_letters,
                                                  .finish = survey_finish,
                                                  .done = survey_done,
                                                  .drop = survey_drop};
    struct survey *s = mem_zalloc(1, sizeof *s);
    group_walk_start(q->http, q, &s->walk, &steps);
}

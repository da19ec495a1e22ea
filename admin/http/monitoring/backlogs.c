/* GET /backlogs: the work that waits longest, however many groups there are. */
#include "admin/http/core/context.h"
#include "admin/http/messages/group_row.h"
#include "admin/http/monitoring/handlers.h"
#include "base/mem.h"

#define LISTED     5U
#define WAITING_MS 10000U /* a younger backlog is ordinary traffic */
#define LATE_MS    5000U  /* after a delayed message's due time */

/* The items with the highest scores, in falling order. */
struct ranking {
    struct {
        uint64_t score;
        const void *item;
    } v[LISTED];
    size_t count;
};

static void rank(struct ranking *r, const void *item, uint64_t score)
{
    size_t at = r->count;
    r->count += r->count < LISTED;
    for (; at > 0 && r->v[at - 1].score < score; at--) {
        if (at < LISTED) {
            r->v[at] = r->v[at - 1];
        }
    }
    if (at < LISTED) {
        r->v[at].score = score;
        r->v[at].item = item;
    }
}

struct survey {
    struct job job;
    uint64_t now_ms;
    struct buf largest, oldest; /* group_row_put() */
    struct buf letters;         /* subscription, count, bytes */
    uint64_t groups, letter_groups;
    uint64_t late, late_ms;
};

static void survey_drop(struct job *j)
{
    struct survey *s = (struct survey *)j;
    buf_close(&s->largest);
    buf_close(&s->oldest);
    buf_close(&s->letters);
}

static void survey_groups(struct survey *s, const struct groups *groups)
{
    struct ranking largest = {0};
    struct ranking oldest = {0};
    const struct group *g = NULL;
    size_t cursor = 0;
    while ((g = groups_next(groups, &cursor)) != NULL) {
        uint64_t oldest_ms = group_oldest_ms(g);
        if (oldest_ms != 0 && oldest_ms + WAITING_MS <= s->now_ms) {
            s->groups++;
            rank(&largest, g, group_depth(g) + group_inflight(g));
            rank(&oldest, g, s->now_ms - oldest_ms);
        }
    }
    for (size_t i = 0; i < largest.count; i++) {
        group_row_put(&s->largest, largest.v[i].item);
        group_row_put(&s->oldest, oldest.v[i].item);
    }
}

static void survey_letters(struct survey *s, const struct lanes *lanes)
{
    struct ranking most = {0};
    s->letter_groups = lanes_named_count(lanes);
    for (size_t i = 0; i < s->letter_groups; i++) {
        const struct lane *lane = lanes_named_at(lanes, i);
        rank(&most, lane, lane->count);
    }
    for (size_t i = 0; i < most.count; i++) {
        const struct lane *lane = most.v[i].item;
        buf_add_blob(&s->letters, buf_bytes(&lane->name));
        buf_add_u64(&s->letters, lane->count);
        buf_add_u64(&s->letters, lane->bytes);
    }
}

static void survey_delayed(struct survey *s, const struct delayed *delayed)
{
    uint64_t next_ms = delayed_next(delayed);
    if (next_ms < s->now_ms && s->now_ms - next_ms > LATE_MS) {
        s->late_ms = s->now_ms - next_ms;
        delayed_density(delayed, next_ms, s->late_ms - LATE_MS, &s->late, 1);
    }
}

static void survey_run(void *owner, struct job *j)
{
    struct survey *s = (struct survey *)j;
    struct machine *m = replica_machine(owner);
    s->now_ms = replica_now_ms(owner);
    survey_groups(s, machine_groups(m));
    survey_letters(s, machine_lanes(m));
    survey_delayed(s, machine_delayed(m));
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

static void survey_done(struct request *q, struct job *j)
{
    const struct survey *s = (const struct survey *)j;
    json_t *o = json_object();
    json_object_set_new(o, "groups", json_uint(s->groups));
    json_object_set_new(o, "largest", groups_json(&s->largest, s->now_ms));
    json_object_set_new(o, "oldest", groups_json(&s->oldest, s->now_ms));
    json_object_set_new(o, "dead_letter_groups", json_uint(s->letter_groups));
    json_object_set_new(o, "dead_letters", letters_json(&s->letters));
    json_object_set_new(o, "delayed_late", json_uint(s->late));
    json_object_set_new(o, "delayed_late_s", json_uint(s->late_ms / 1000));
    request_reply(q, 200, o);
}

void api_backlogs_get(struct request *q)
{
    struct survey *s = mem_zalloc(1, sizeof *s);
    s->job.drop = survey_drop;
    job_cluster(q->http, q, &s->job, survey_run, survey_done);
}

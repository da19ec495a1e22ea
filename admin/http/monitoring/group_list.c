/* GET /shared_groups: searches and sorts the groups, and adds their trends. */
#include "admin/http/core/list_reply.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/group_row.h"
#include "admin/http/messages/group_walk.h"
#include "admin/http/monitoring/group_history.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/walk/search.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/state/ground/groups/by_name.h"

#include <stdlib.h>

enum sort {
    BY_NAME,
    BY_DEPTH,
    BY_INFLIGHT,
    BY_AGE,
    BY_LETTERS,
    BY_ONLINE,
    BY_RECEIVED,
    BY_FINISHED,
    SORTS
};

static const char *const sort_names[SORTS] = {
    [BY_NAME] = "subscription",           [BY_DEPTH] = "depth",
    [BY_INFLIGHT] = "inflight",           [BY_AGE] = "oldest_age",
    [BY_LETTERS] = "dead_letters_stored", [BY_ONLINE] = "online",
    [BY_RECEIVED] = "received_rate",      [BY_FINISHED] = "finished_rate",
};

struct match {
    uint64_t id;
    double score;
    uint64_t position; /* by name, which orders equal scores */
};

struct listing {
    struct group_walk walk;
    struct page page;
    struct bytes like; /* points into the query */
    enum sort sort;
    struct buf name; /* scratch */
    size_t total;
    struct match *matches; /* a part of the list, in its order */
    size_t match_count, match_cap;
    size_t next, end; /* of those, the ones that are still to be read */
    uint64_t rank;    /* of the page's first group, among all groups */
    struct buf rows;  /* group_row_put(), stored dead letters, id */
};

static void listing_drop(struct job *j)
{
    struct listing *l = (struct listing *)j;
    buf_close(&l->name);
    buf_close(&l->rows);
    mem_free(l->matches);
}

static bool has_unread(const struct listing *l)
{
    return l->next < l->end && l->rows.len <= REQUEST_PAGE_BYTES_MAX;
}

/* ---- on the cluster thread */

static uint64_t stored_letters(struct machine *m, const struct group *g)
{
    const struct lane *lane = group_letters(machine_lanes(m), g);
    return lane == NULL ? 0 : lane->count;
}

static void put_row(struct listing *l, struct machine *m, const struct group *g)
{
    group_row_put(&l->rows, g);
    buf_add_u64(&l->rows, stored_letters(m, g));
    buf_add_u64(&l->rows, g->row.key);
}

static double score_of(const struct listing *l, const struct group *g)
{
    switch (l->sort) {
    case BY_DEPTH:
        return (double)group_depth(g);
    case BY_INFLIGHT:
        return (double)group_inflight(g);
    case BY_AGE: {
        uint64_t oldest_ms = group_oldest_ms(g);
        return -(double)(oldest_ms != 0 ? oldest_ms : UINT64_MAX);
    }
    case BY_LETTERS:
        return (double)stored_letters(l->walk.machine, g);
    case BY_ONLINE:
        return (double)g->online;
    case BY_RECEIVED: /* only the admin thread knows the rates */
    case BY_FINISHED:
    case BY_NAME:
    case SORTS:
        break;
    }
    return 0;
}

static bool matches(struct listing *l, const struct group *g)
{
    if (l->like.len == 0) {
        return true;
    }
    buf_clear(&l->name);
    groups_full(&l->name, g);
    return search_finds(l->like, buf_bytes(&l->name));
}

static void add_match(struct listing *l, const struct group *g)
{
    size_t at = l->match_count++;
    l->matches =
        mem_grow(l->matches, &l->match_cap, l->match_count, sizeof *l->matches);
    l->matches[at] = (struct match){g->row.key, score_of(l, g), at};
}

/* The groups of streams are in GET /streams. */
static void visit(struct group_walk *w, struct group *g)
{
    struct listing *l = (struct listing *)w;
    if (!g->policy.stream && matches(l, g)) {
        add_match(l, g);
    }
}

static bool pass_stream(void *ctx, struct group *g)
{
    struct listing *l = ctx;
    struct reader name = reader_of(g->name);
    if (g->policy.stream) {
        l->total--;
        l->rank += groups_rank(machine_groups(l->walk.machine), g) <= l->rank;
    }
    return bytes_equal_str(reader_bytes(&name, sizeof STREAM_GROUP_PREFIX - 1),
                           STREAM_GROUP_PREFIX);
}

static bool add_to_page(void *ctx, struct group *g)
{
    struct listing *l = ctx;
    visit(&l->walk, g);
    return l->match_count < l->page.limit;
}

/* A page of all groups by name needs no walk. */
static void seek_run(void *owner, struct job *j)
{
    struct listing *l = (struct listing *)j;
    l->walk.machine = replica_machine(owner);
    l->walk.now_ms = replica_now_ms(owner);
    const struct groups *gs = machine_groups(l->walk.machine);
    l->total = groups_count(gs);
    l->rank = l->page.skip;
    groups_list_from(gs, bytes_str(STREAM_GROUP_PREFIX), (struct bytes){0},
                     pass_stream, l);
    const struct group *first = groups_at_rank(gs, l->rank);
    if (first != NULL) {
        groups_list_from(gs, first->name, first->filter, add_to_page, l);
    }
    l->end = l->match_count;
}

/* A group may have ended, or left the caller's tenant, since the walk. */
static void read_run(void *owner, struct job *j)
{
    struct listing *l = (struct listing *)j;
    struct machine *m = replica_machine(owner);
    const struct time_slice slice = time_slice_begin();
    while (has_unread(l) && !time_slice_is_over(slice)) {
        const struct group *g =
            groups_get(machine_groups(m), l->matches[l->next++].id);
        if (g != NULL &&
            scope_group_access(l->walk.scope, m, g) != GROUP_HIDDEN) {
            put_row(l, m, g);
        }
    }
}

/* ---- on the admin thread */

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    struct group_row row;
    (void)group_row_next(in, &row);
    json_t *o = group_row_json(&row, ((struct listing *)j)->walk.now_ms);
    json_object_set_new(o, "dead_letters_stored", json_uint(reader_u64(in)));
    uint64_t id = reader_u64(in);
    if (bytes_equal_str(query_get(&q->query, "trend"), "true")) {
        json_object_set_new(o, "trend", group_history_trend(q->http, id));
    }
    return o;
}

static void reply(struct request *q, struct job *j)
{
    const struct listing *l = (const struct listing *)j;
    bool more = l->page.skip + l->page.limit < l->total;
    if (request_page_fits(q, l->rows.len)) {
        list_reply(q, j, page_meta(&l->page, l->total, more),
                   buf_bytes(&l->rows), next_row);
    }
}

static void read_done(struct request *q, struct job *j)
{
    if (has_unread((const struct listing *)j)) {
        job_cluster(q->http, q, j, read_run, read_done);
    } else {
        reply(q, j);
    }
}

static int highest_first(const void *left, const void *right)
{
    const struct match *a = left;
    const struct match *b = right;
    int order = (a->score < b->score) - (a->score > b->score);
    return order != 0
               ? order
               : (a->position > b->position) - (a->position < b->position);
}

static void walk_done(struct request *q, struct job *j)
{
    struct listing *l = (struct listing *)j;
    l->total = l->match_count;
    bool by_rate = l->sort == BY_RECEIVED || l->sort == BY_FINISHED;
    for (size_t i = 0; by_rate && i < l->total; i++) {
        const struct group_rates rates =
            group_history_rates(q->http, l->matches[i].id);
        l->matches[i].score =
            l->sort == BY_RECEIVED ? rates.received : rates.finished;
    }
    if (l->sort != BY_NAME && l->total > 0) {
        qsort(l->matches, l->total, sizeof *l->matches, highest_first);
    }
    l->next = l->page.skip;
    l->end = min_u64(l->total, l->page.skip + l->page.limit);
    read_done(q, j);
}

void api_groups_list(struct request *q)
{
    static const struct group_walk_steps steps = {
        .visit = visit, .done = walk_done, .drop = listing_drop};
    struct page page;
    if (!request_page(q, &page)) {
        return;
    }
    struct listing *l = mem_zalloc(1, sizeof *l);
    l->page = page;
    l->like = query_get(&q->query, "like_subscription");
    for (enum sort s = BY_NAME; s < SORTS; s++) {
        if (bytes_equal_str(query_get(&q->query, "sort"), sort_names[s])) {
            l->sort = s;
        }
    }
    if (l->sort == BY_NAME && l->like.len == 0 && q->scope == NULL) {
        l->walk.job.drop = listing_drop;
        job_cluster(q->http, q, &l->walk.job, seek_run, read_done);
    } else {
        group_walk_start(q->http, q, &l->walk, &steps);
    }
}

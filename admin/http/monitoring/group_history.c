#include "admin/http/monitoring/group_history.h"

#include "admin/http/messages/group_name.h"
#include "admin/http/messages/group_walk.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/monitoring/history.h"
#include "admin/http/monitoring/monitor.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/groups/groups.h"

_Static_assert(GROUP_HISTORY_MAX <= RANKING_MAX, "a ranking chooses them");

#define RATE_SAMPLES  6U
#define TREND_SAMPLES 60U

enum { RECEIVED, FINISHED, DEAD_LETTERS, UNFINISHED, VALUES };

static const char *const value_names[VALUES] = {[RECEIVED] = "received",
                                                [FINISHED] = "finished",
                                                [DEAD_LETTERS] = "dead_letters",
                                                [UNFINISHED] = "unfinished"};

static const struct monitor_shape shape = {.values = VALUES,
                                           .counters = UNFINISHED,
                                           .fine_count = 360,
                                           .coarse_s = 600,
                                           .coarse_count = 1008};

/* A group's figures at one moment. */
struct reading {
    uint64_t id; /* a new group of the same name counts from 0 again */
    uint64_t received, dead_letters, unfinished;
};

struct series {
    struct buf name;
    struct monitor *monitor;
    uint64_t slot; /* of its last reading */
    struct reading last;
};

struct group_history {
    struct series v[GROUP_HISTORY_MAX];
    size_t count;
    struct u64map by_id; /* the series of the last round */
    uint64_t slot;       /* cluster time of the last round, in MONITOR_FINE_S */
    /* The same, or 0 if the node has not served all the time since. Rates must
     * not include the log entries with which it has caught up. */
    uint64_t serving_slot;
    uint64_t newest_id; /* of all groups in the last round; ids only grow */
    bool sampling;
};

struct group_history *group_history_create(void)
{
    return mem_zalloc(1, sizeof(struct group_history));
}

static void series_close(struct series *s)
{
    buf_close(&s->name);
    monitor_destroy(s->monitor);
}

void group_history_destroy(struct group_history *all)
{
    for (size_t i = 0; i < all->count; i++) {
        series_close(&all->v[i]);
    }
    u64map_close(&all->by_id);
    mem_free(all);
}

static struct series *find(struct group_history *all, struct bytes name)
{
    for (size_t i = 0; i < all->count; i++) {
        if (bytes_equal(buf_bytes(&all->v[i].name), name)) {
            return &all->v[i];
        }
    }
    return NULL;
}

/* At the limit, it replaces the series that was read longest ago. */
static struct series *add(struct group_history *all, struct bytes name)
{
    struct series *s = all->v;
    if (all->count < GROUP_HISTORY_MAX) {
        s = &all->v[all->count++];
    } else {
        for (size_t i = 1; i < all->count; i++) {
            s = all->v[i].slot < s->slot ? &all->v[i] : s;
        }
        series_close(s);
    }
    *s = (struct series){.monitor = monitor_create_shaped(&shape)};
    buf_add(&s->name, name.p, name.len);
    return s;
}

/* ---- sampling */

struct round {
    struct group_walk walk;
    struct ranking chosen;
    struct buf scratch;
    uint64_t slot;
    uint64_t newest_id;
    size_t count;
    struct buf names[GROUP_HISTORY_MAX];
    struct reading readings[GROUP_HISTORY_MAX];
};

static void round_drop(struct job *j)
{
    struct round *r = (struct round *)j;
    buf_close(&r->scratch);
    for (size_t i = 0; i < GROUP_HISTORY_MAX; i++) {
        buf_close(&r->names[i]);
    }
}

static void round_visit(struct group_walk *w, struct group *g)
{
    struct round *r = (struct round *)w;
    r->newest_id = max_u64(r->newest_id, g->row.key);
    if (!g->durable || g->policy.stream) {
        return;
    }
    buf_clear(&r->scratch);
    groups_full(&r->scratch, g);
    if (r->scratch.len <= GROUP_HISTORY_NAME_MAX) {
        (void)ranking_add(&r->chosen, GROUP_HISTORY_MAX, g->row.key,
                          group_precedence(g));
    }
}

static void round_finish(void *owner, struct job *j)
{
    struct round *r = (struct round *)j;
    const struct groups *groups = machine_groups(r->walk.machine);
    for (size_t i = 0; i < r->chosen.count; i++) {
        const struct group *g = groups_get(groups, r->chosen.v[i].id);
        if (g != NULL) {
            groups_full(&r->names[r->count], g);
            r->readings[r->count++] = (struct reading){
                .id = g->row.key,
                .received = g->counts.received,
                .dead_letters = g->counts.dead_letters,
                .unfinished = group_depth(g) + group_inflight(g)};
        }
    }
}

static void record(struct series *s, const struct reading *now, uint64_t slot,
                   const struct group_history *all)
{
    uint64_t v[MONITORED_COUNT] = {[UNFINISHED] = now->unfinished};
    if (all->serving_slot != 0 && now->id > all->newest_id) {
        /* It was created after the last round, so it began with nothing. */
        s->last = (struct reading){.id = now->id};
        s->slot = all->serving_slot;
        monitor_add(s->monitor, (s->slot - 1) * MONITOR_FINE_S,
                    (const uint64_t[MONITORED_COUNT]){0});
    }
    bool is_continuous = s->slot == all->serving_slot && s->last.id == now->id;
    if (is_continuous) {
        v[RECEIVED] = saturating_sub(now->received, s->last.received);
        v[FINISHED] =
            saturating_sub(s->last.unfinished + v[RECEIVED], now->unfinished);
        v[DEAD_LETTERS] =
            saturating_sub(now->dead_letters, s->last.dead_letters);
    } else {
        monitor_interrupt(s->monitor, slot * MONITOR_FINE_S);
    }
    /* After a gap, this reading is only the base for the next rates. */
    if (is_continuous || s->slot == 0) {
        monitor_add(s->monitor, (slot - 1) * MONITOR_FINE_S, v);
    }
    s->last = *now;
    s->slot = slot;
}

static void round_done(struct request *q, struct job *j)
{
    const struct round *r = (const struct round *)j;
    struct group_history *all = j->http->group_history;
    bool known[GROUP_HISTORY_MAX] = {0};
    /* Known groups come first, so that a new one displaces none of them. */
    for (size_t i = 0; i < r->count; i++) {
        struct series *s = find(all, buf_bytes(&r->names[i]));
        known[i] = s != NULL;
        if (known[i]) {
            record(s, &r->readings[i], r->slot, all);
        }
    }
    for (size_t i = 0; i < r->count; i++) {
        if (!known[i]) {
            record(add(all, buf_bytes(&r->names[i])), &r->readings[i], r->slot,
                   all);
        }
    }
    u64map_close(&all->by_id);
    for (size_t i = 0; i < all->count; i++) {
        if (all->v[i].slot == r->slot && all->v[i].last.id != 0) {
            (void)u64map_put(&all->by_id, all->v[i].last.id, &all->v[i]);
        }
    }
    all->serving_slot = r->slot;
    all->newest_id = max_u64(all->newest_id, r->newest_id);
    all->sampling = false;
}

void group_history_tick(struct http *h)
{
    static const struct group_walk_steps steps = {.visit = round_visit,
                                                  .finish = round_finish,
                                                  .done = round_done,
                                                  .drop = round_drop};
    struct group_history *all = h->group_history;
    uint64_t slot = replica_now_ms(h->replica) / 1000 / MONITOR_FINE_S;
    if (!h->status.lease) {
        all->serving_slot = 0;
    } else if (slot != all->slot && !all->sampling) {
        struct round *r = mem_zalloc(1, sizeof *r);
        r->slot = slot;
        all->slot = slot;
        all->sampling = true;
        group_walk_start(h, NULL, &r->walk, &steps);
    }
}

/* ---- trends */

/* Returns the last `*count` samples or fewer, which the caller frees. */
static struct monitor_point *read_latest(const struct series *s, size_t *count)
{
    struct monitor_point *points =
        mem_alloc(MONITOR_POINTS_MAX * sizeof *points);
    uint64_t width_s = 0;
    *count = monitor_read(s->monitor, s->slot * MONITOR_FINE_S,
                          (*count + 1) * MONITOR_FINE_S, points, &width_s);
    return points;
}

struct group_rates group_history_rates(const struct http *h, uint64_t id)
{
    const struct series *s = u64map_get(&h->group_history->by_id, id);
    struct group_rates rates = {0};
    if (s == NULL) {
        return rates;
    }
    size_t count = RATE_SAMPLES;
    struct monitor_point *points = read_latest(s, &count);
    double seconds = (double)(count * MONITOR_FINE_S);
    for (size_t i = 0; i < count; i++) {
        rates.received += (double)points[i].v[RECEIVED] / seconds;
        rates.finished += (double)points[i].v[FINISHED] / seconds;
    }
    mem_free(points);
    return rates;
}

json_t *group_history_trend(const struct http *h, uint64_t id)
{
    const struct series *s = u64map_get(&h->group_history->by_id, id);
    if (s == NULL) {
        return json_null();
    }
    size_t count = TREND_SAMPLES;
    struct monitor_point *points = read_latest(s, &count);
    json_t *unfinished = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(unfinished, json_uint(points[i].v[UNFINISHED]));
    }
    mem_free(points);
    const struct group_rates rates = group_history_rates(h, id);
    return json_pack("{s:f,s:f,s:o}", "received_rate", rates.received,
                     "finished_rate", rates.finished, "unfinished", unfinished);
}

/* ---- storing */

void group_history_encode(const struct group_history *all, struct buf *out)
{
    for (size_t i = 0; i < all->count; i++) {
        buf_add_blob(out, buf_bytes(&all->v[i].name));
        buf_add_uvarint(out, all->v[i].slot);
        monitor_encode(all->v[i].monitor, out);
    }
}

bool group_history_decode(struct group_history *all, struct bytes data)
{
    struct reader in = reader_of(data);
    while (reader_left(&in) > 0) {
        struct bytes name = reader_blob(&in);
        if (in.failed || name.len > GROUP_HISTORY_NAME_MAX ||
            all->count == GROUP_HISTORY_MAX) {
            return false;
        }
        struct series *s = add(all, name);
        s->slot = reader_uvarint(&in);
        if (!monitor_decode(s->monitor, &in)) {
            return false;
        }
    }
    return true;
}

/* ---- GET /shared_groups/{subscription}/monitor */

void api_group_history_get(struct request *q)
{
    struct bytes name;
    uint64_t latest_s = 0;
    if (!group_name_parse(q, &name) || !history_parse_latest(q, &latest_s)) {
        return;
    }
    const struct series *s = find(q->http->group_history, name);
    request_reply(q, 200,
                  s == NULL ? json_array()
                            : history_rows(q->http, s->monitor, latest_s,
                                           value_names, VALUES, true));
}

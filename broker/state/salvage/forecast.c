#include "broker/state/salvage/forecast.h"

#include "base/error.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/machine/machine.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/routing/letters_private.h"

#include <stdio.h>

struct survey {
    struct forecast *out;
    const struct machine *machine;
    uint64_t now_ms;         /* cluster time after the start */
    const struct lane *lane; /* of the last record */
    bool only_left_behind;   /* see struct letter_ageing */
    uint64_t cutoff_ms;      /* of that lane */
};

static void ignore_route(void *ctx, struct bytes filter, uint64_t nodes,
                         bool durable)
{
}

static void ignore_group(void *ctx, const struct group *g,
                         const struct group_member *m, bool joined)
{
}

static int read_row(void *ctx, uint8_t table, uint64_t key, struct bytes *out)
{
    return tables_view_get(ctx, table, key, out);
}

static bool count_session(void *ctx, struct wheel_item *item)
{
    struct survey *s = ctx;
    const struct durable *d = container_of(item, struct durable, timer);
    if (d->end_ms <= s->now_ms) {
        s->out->sessions++;
        s->out->session_messages +=
            queue_waiting(&d->queue) + held_count(&d->queue);
    }
    return true;
}

static void count_groups(const struct survey *s)
{
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(s->machine->groups, &cursor)) != NULL) {
        s->out->groups +=
            groups_linger_due(g) <= s->now_ms && group_depth(g) > 0;
    }
}

static void count_body(void *ctx, const struct row *row)
{
    struct survey *s = ctx;
    uint64_t expires_ms =
        container_of(row, const struct body, row)->message->expires_ms;
    s->out->expired += expires_ms != 0 && expires_ms <= s->now_ms;
}

static int count_record(void *ctx, uint64_t key, struct bytes value)
{
    struct survey *s = ctx;
    const struct lane *lane =
        lanes_get(s->machine->lanes, (uint32_t)(key >> 32));
    struct lane_record record;
    if (lane == NULL || lane->kind == LANE_ORPHAN || lane->timed == 0 ||
        !lane_record_decode(&record, value)) {
        return 0;
    }
    if (lane != s->lane) {
        s->lane = lane;
        s->cutoff_ms = lane->kind == LANE_STREAM
                           ? stream_cutoff_ms(s->machine, lane, s->now_ms)
                           : letters_cutoff_ms(s->machine, lane, s->now_ms);
        s->only_left_behind = lane->kind == LANE_NAMED &&
                              letters_ageing(s->machine, lane).only_left_behind;
    }
    if (s->only_left_behind && !letter_is_left_behind(&record)) {
        s->cutoff_ms = 0;
    }
    bool has_retention = lane->kind == LANE_STREAM || lane->kind == LANE_NAMED;
    uint64_t *count = has_retention ? &s->out->trimmed : &s->out->expired;
    *count += record.time_ms != 0 && record.time_ms <= s->cutoff_ms;
    return 0;
}

static int survey(struct forecast *out, const struct machine *m,
                  struct tables_view *view, uint64_t stamp_ms, uint64_t wall_ms)
{
    uint64_t date_ms = calendar_date(m->clock.calendar, stamp_ms);
    uint64_t age_ms = wall_ms > date_ms ? wall_ms - date_ms : 0;
    struct survey s = {.out = out, .machine = m, .now_ms = stamp_ms + age_ms};
    *out = (struct forecast){.date_ms = date_ms,
                             .needs_confirmation = machine_clock_holds_step(
                                 &m->clock, (int64_t)age_ms, stamp_ms),
                             .frozen = m->clock.frozen,
                             .delayed = delayed_count(m->delayed)};
    delayed_density(m->delayed, 0, s.now_ms + 1, &out->delayed_due, 1);
    wheel_foreach(m->timers, count_session, &s);
    count_groups(&s);
    bodies_rows(m->bodies, count_body, &s);
    return tables_view_foreach(view, ROW_RECORD, count_record, &s);
}

int forecast_make(struct forecast *out, struct tables_view *view,
                  uint64_t stamp_ms, uint64_t wall_ms, char *error)
{
    static const struct machine_events events = {.route = ignore_route,
                                                 .group_changed = ignore_group};
    struct machine *m =
        machine_create(&(struct machine_options){.self = MACHINE_NODES,
                                                 .events = &events,
                                                 .ctx = view,
                                                 .read = read_row});
    int rc = machine_load(m, view, error);
    if (rc == 0) {
        rc = survey(out, m, view, stamp_ms, wall_ms);
        (void)snprintf(error, 256, "%s", error_text(rc));
    }
    machine_destroy(m);
    return rc;
}

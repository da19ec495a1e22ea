/* FANOUT: copies pending messages to a bounded number of their receivers. */
#include "broker/state/commands/fanout.h"

#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/quota/disk.h"
#include "broker/state/routing/deliver.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/receivers.h"
#include "broker/state/routing/route.h"
#include "broker/state/stalls/observer.h"

/* A slice stores each of its messages once. So many bytes of that cost as much
 * as one receiver. */
#define BYTES_PER_RECEIVER 512u

static void spend(size_t *budget, size_t cost)
{
    *budget -= cost < *budget ? cost : *budget;
}

/* Filters without a durable subscription do not count: a cluster of one keeps
 * them out of the log, so a replay would end the slice elsewhere. */
static size_t durable_filters(const struct machine *m)
{
    size_t count = 0;
    for (size_t i = 0; i < m->matches.count; i++) {
        const struct filter *f = filter_node_value(m->matches.nodes[i]);
        count += f->subs.count > 0;
    }
    return count;
}

/* Groups go first: their consumers are few, and usually waiting. Returns true
 * when the last receiver is served. */
static bool serve(struct routing *r, struct fanout *f, size_t *budget)
{
    struct machine *m = r->m;
    for (; f->group_next < f->group_count; spend(budget, 1)) {
        if (*budget == 0) {
            return false;
        }
        struct group *g = groups_get(m->groups, f->groups[f->group_next++]);
        if (g != NULL) {
            deliver_to_group(r, g, &f->origin);
        }
    }
    filter_index_match(m->subs.index, message_topic(r->msg), &m->matches);
    struct receivers receivers = receivers_begin(m, f->session_next);
    bool seeks_full =
        machine_level(m) >= TENANT_LEVEL && quota_disk_is_tight(m->quotas);
    while (*budget > 0 && !receivers_done(&receivers)) {
        size_t count = receivers_next(&receivers);
        f->session_next = m->hits[0]->session->row.key + 1;
        const struct session *s = m->hits[0]->session;
        bool checks = seeks_full && deliver_queues(r, count);
        deliver_to_session(r, count);
        if (checks &&
            admission_of_session(m, s, CLASS_ORDINARY) == ADMIT_REFUSE) {
            fanouts_note_full_session(m->fanouts, s->row.key);
            seeks_full = false;
        }
        spend(budget, count);
    }
    spend(budget,
          durable_filters(m) + message_size(r->msg) / BYTES_PER_RECEIVER);
    return receivers_done(&receivers);
}

static void finish(struct machine *m, struct fanout *f)
{
    bool matched = (f->flags & FANOUT_MATCHED) != 0;
    bool streamed = (f->flags & FANOUT_STREAMED) != 0;
    if (!matched && (f->flags & FANOUT_LETTER) != 0) {
        /* A replay must not reach sessions either. */
        struct message *msg = f->session_next == FANOUT_NO_SESSIONS
                                  ? routing_copy_at_qos(f->body->message, 0)
                                  : message_ref(f->body->message);
        letters_keep_unmatched(m, f->body->row.key, msg, streamed,
                               (struct holder_id){0}, f->origin.due_ms);
        message_unref(msg);
    }
    if (m->opt.events->fanout_done != NULL) {
        m->opt.events->fanout_done(m->opt.ctx, f->row.key, matched || streamed,
                                   (f->flags & FANOUT_MISSED) != 0);
    }
    fanouts_remove(m->fanouts, f);
}

void machine_do_fanout(struct machine *m, const uint32_t *command,
                       struct machine_result *result)
{
    size_t size = *command < MACHINE_FANOUT_MAX ? *command : MACHINE_FANOUT_MAX;
    struct fanout_slice slice = fanouts_begin_slice(m->fanouts, size);
    struct fanout *f = NULL;
    while ((f = fanouts_next(m->fanouts, &slice)) != NULL) {
        const struct message_parts parts = message_parts_of(f->body->message);
        const struct observed_message observed = {.parts = &parts};
        if (!observer_begin_message(m, &observed)) {
            fanouts_remove(m->fanouts, f);
            continue;
        }
        struct routing r = {.m = m,
                            .msg = f->body->message,
                            .id = f->row.key,
                            .body = body_ref(f->body),
                            .promised = f->promised,
                            .awaited = (f->flags & FANOUT_AWAITED) != 0,
                            .admission = (f->flags & FANOUT_ACCEPTED) != 0
                                             ? BACKLOG_ACCEPTED
                                             : BACKLOG_ADMITTED};
        bool done = serve(&r, f, &slice.budget);
        routing_close(&r);
        f->flags |=
            (r.matched ? FANOUT_MATCHED : 0u) | (r.missed ? FANOUT_MISSED : 0u);
        f->flags |= r.streamed ? FANOUT_STREAMED : 0u;
        if (done) {
            finish(m, f);
            spend(&slice.budget, 1);
        }
        observer_end_message(m);
    }
}

/* ---- the leader */

bool machine_propose_fanout(struct machine *m, struct buf *out)
{
    if (fanouts_count(m->fanouts) == 0 || admission_stops_fanouts(m)) {
        return false;
    }
    command_encode(out, &(struct command){.type = COMMAND_FANOUT,
                                          .fanout_max = MACHINE_FANOUT_MAX});
    return true;
}

#include "broker/state/routing/holds.h"

#include "base/counter.h"
#include "base/hash.h"
#include "broker/mqtt/levels.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/routing/receivers.h"
#include "broker/state/routing/route.h"

/* A line has a hash as its id, above the ids of all receivers. */
#define TOPIC_LINES  (UINT64_C(6) << 61)
#define TENANT_LINES (UINT64_C(7) << 61)
#define LINE_MASK    ((UINT64_C(1) << 60) - 1)

#define LINES_SAMPLED 256U

struct survey {
    struct delayed_hold hold;      /* the receivers whose order it keeps */
    struct delayed_hold observers; /* the others */
    uint64_t receivers;
    uint64_t blocker; /* a receiver that would need the disk; 0: none */
    bool fans_out;
};

static bool reserve_is_used(const struct machine *m)
{
    return admission_of_cluster(m, CLASS_TIMEOUT) == ADMIT_WAIT;
}

static void add_receiver(struct survey *s, uint64_t id, bool observes,
                         bool blocks)
{
    struct delayed_hold *list = observes ? &s->observers : &s->hold;
    s->receivers++;
    s->blocker = blocks ? id : s->blocker;
    if (list->count < HOLD_RECEIVERS_MAX) {
        list->receivers[list->count++] = id;
    }
}

static bool matches_everything(struct bytes filter)
{
    return bytes_equal_str(filter, "#");
}

static void survey_groups(struct survey *s, const struct machine *m,
                          size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct group *g = groups_get(m->groups, m->group_ids[i]);
        if (g != NULL && !g->row.volatile_row) {
            bool observes =
                g->policy.stream ||
                (matches_everything(g->filter) && !g->policy.ordered);
            add_receiver(s, g->row.key, observes,
                         admission_of_group(m, g, CLASS_TIMEOUT) == ADMIT_WAIT);
        }
    }
}

static void survey_sessions(struct survey *s, struct machine *m)
{
    struct receivers receivers = receivers_begin(m, 0);
    while (s->receivers < HOLD_RECEIVERS_MAX && !receivers_done(&receivers)) {
        size_t count = receivers_next(&receivers);
        const struct session *session = m->hits[0]->session;
        bool queues = false;
        bool observes = true;
        for (size_t i = 0; i < count; i++) {
            const struct subscription *sub = m->hits[i];
            if (sub->qos > 0 && !session->ended) {
                queues = true;
                observes &= matches_everything(filter_text(sub->filter));
            }
        }
        add_receiver(s, session->row.key, observes,
                     queues && admission_of_session(
                                   m, session, CLASS_TIMEOUT) == ADMIT_WAIT);
    }
}

static struct survey survey_of(struct machine *m, const struct delayed_view *v)
{
    const struct message_parts *message = &v->message;
    struct survey s = {0};
    survey_groups(&s, m, machine_route_match(m, message->topic));
    uint64_t receivers = s.receivers + receivers_count(m);
    if (message->qos > 0) {
        survey_sessions(&s, m);
    }
    if (s.hold.count == 0) {
        s.hold = s.observers;
    }
    uint64_t publisher =
        message->origin != 0 ? message->origin : machine_identity(v->client_id);
    s.fans_out = receivers > MACHINE_RECEIVERS_FREE ||
                 fanouts_precede(m->fanouts, publisher, message->topic);
    if (s.blocker == 0 && s.fans_out && reserve_is_used(m)) {
        s.blocker = s.hold.receivers[0];
    }
    return s;
}

bool holds_fanouts_are_crowded(const struct machine *m)
{
    return backlog_fanouts_are_full(m, FANOUT_OF_DELAYED) &&
           !reserve_is_used(m);
}

static bool adds_to_crowd(struct machine *m, const struct delayed_view *v)
{
    bool is_stored =
        v->message.qos > 0 ||
        (delayed_is_job(v) && machine_level(m) >= BROKER_JOBS_LEVEL);
    return is_stored && holds_fanouts_are_crowded(m) &&
           quota_is_shared(m->quotas) && survey_of(m, v).fans_out;
}

uint64_t holds_pick_tenant_line(const struct machine *m, uint64_t draw)
{
    const struct delayed_holds *holds = delayed_holds(m->delayed);
    uint64_t line = delayed_holds_next_receiver(
        holds, TENANT_LINES | (hash_stable(draw, "line", 4) & LINE_MASK));
    return line != 0 ? line
                     : delayed_holds_next_receiver(holds, TENANT_LINES - 1);
}

static struct delayed_hold lines_of(const struct machine *m,
                                    const struct delayed_view *v)
{
    const struct delayed_owner owner = delayed_owner_of(v);
    const struct holder_id id =
        m->quotas->tenant_of(m, holder_login(owner.api, owner.name));
    uint64_t tenant = hash_stable(id.kind, id.name.p, id.name.len);
    uint64_t topic = hash_stable(0, v->message.topic.p, v->message.topic.len);
    return (struct delayed_hold){
        .count = 2,
        .receivers = {TENANT_LINES | (tenant & LINE_MASK),
                      TOPIC_LINES | (topic & LINE_MASK)}};
}

static bool is_in_line(const struct delayed_view *v)
{
    struct delayed_hold hold;
    return delayed_hold_decode(&hold, v->hold) &&
           hold.receivers[0] >= TENANT_LINES;
}

static bool detain_in_line(struct machine *m, const struct delayed_view *v)
{
    const struct delayed_holds *holds = delayed_holds(m->delayed);
    bool waits = adds_to_crowd(m, v);
    if (!waits && delayed_holds_count(holds) == 0) {
        return false;
    }
    struct delayed_hold hold = lines_of(m, v);
    for (uint32_t i = 0; i < hold.count && !waits; i++) {
        waits = delayed_holds_next_turn(holds, hold.receivers[i], 0) != 0;
    }
    if (waits) {
        hold.turn = machine_new_id(m);
        delayed_hold(m->delayed, v->id, &hold);
    }
    return waits;
}

static bool detain_for_disk(struct machine *m, const struct delayed_view *v)
{
    const struct delayed_holds *holds = delayed_holds(m->delayed);
    bool full = admission_may_hold_timeouts(m);
    if (!full && delayed_holds_count(holds) == 0) {
        return false;
    }
    struct survey s = survey_of(m, v);
    bool waits = full && s.blocker != 0;
    for (uint32_t i = 0; i < s.hold.count && !waits; i++) {
        waits = delayed_holds_next_turn(holds, s.hold.receivers[i], 0) != 0;
    }
    if (waits) {
        s.hold.turn = machine_new_id(m);
        machine_counted(m, COUNTER_MESSAGES_DELAYED_HELD);
        delayed_hold(m->delayed, v->id, &s.hold);
    }
    return waits;
}

bool holds_detain(struct machine *m, const struct delayed_view *v)
{
    return machine_level(m) >= AWAITED_TIMERS_LEVEL &&
           (detain_in_line(m, v) || detain_for_disk(m, v));
}

bool holds_have_room(struct machine *m, const struct delayed_view *v)
{
    return !adds_to_crowd(m, v) &&
           (!admission_may_hold_timeouts(m) || is_in_line(v) ||
            survey_of(m, v).blocker == 0);
}

bool holds_may_release(struct machine *m, const struct delayed_view *v)
{
    struct delayed_hold hold;
    bool first = delayed_hold_decode(&hold, v->hold);
    for (uint32_t i = 0; first && i < hold.count; i++) {
        first = delayed_holds_next_turn(delayed_holds(m->delayed),
                                        hold.receivers[i], 0) == hold.turn;
    }
    if (first && is_in_line(v)) {
        return !detain_for_disk(m, v);
    }
    /* The leader has seen room. If publishers could take it away meanwhile, a
     * steady stream of them would starve the message. */
    return first && (!reserve_is_used(m) || holds_have_room(m, v));
}

bool holds_name_blocker(struct machine *m, struct buf *out)
{
    struct delayed_view v;
    if (!admission_may_hold_timeouts(m) ||
        !delayed_get(m->delayed,
                     delayed_holds_oldest(delayed_holds(m->delayed)), &v)) {
        return false;
    }
    uint64_t blocker = survey_of(m, &v).blocker;
    const struct group *g = groups_get(m->groups, blocker);
    if (g != NULL) {
        groups_full(out, g);
    } else if (blocker != 0) {
        struct bytes id =
            session_text(session_by_id(m, blocker), SESSION_CLIENT_ID);
        buf_add(out, id.p, id.len);
    }
    return blocker != 0;
}

bool holds_oldest_in_line(struct machine *m, struct delayed_view *out)
{
    const struct delayed_holds *holds = delayed_holds(m->delayed);
    uint64_t line = delayed_holds_next_receiver(holds, TENANT_LINES - 1);
    uint64_t first = 0;
    for (unsigned i = 0; line != 0 && i < LINES_SAMPLED; i++) {
        uint64_t turn = delayed_holds_next_turn(holds, line, 0);
        first = first == 0 || turn < first ? turn : first;
        line = delayed_holds_next_receiver(holds, line);
    }
    return first != 0 &&
           delayed_get(m->delayed, delayed_holds_message(holds, first), out);
}

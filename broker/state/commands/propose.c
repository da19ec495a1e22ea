#include "broker/state/commands/propose.h"

#include "broker/state/commands/settle.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/machine_internal.h"

static bool needs_sweep(const struct machine *m)
{
    return ended_needs_trim(m->ended) || m->sets.sweeps.count > 0 ||
           latest_only_needs_sweep(m);
}

uint64_t machine_next_expire(struct machine *m)
{
    if (m->clock.frozen) {
        return MACHINE_NEVER;
    }
    if (needs_sweep(m)) {
        return 0;
    }
    uint64_t sessions = wheel_next(m->timers);
    uint64_t retained = retained_next_expiry(m->retained);
    uint64_t groups = groups_next_due(m->groups);
    uint64_t keys = dedup_next_expiry(m->dedup);
    uint64_t first = sessions < retained ? sessions : retained;
    first = first < keys ? first : keys;
    return first < groups ? first : groups;
}

/* ---- asking, see routing/rights.c */

struct asking {
    struct machine *m;
    struct machine_judge *judge;
    struct buf list;
    uint32_t count;
    uint32_t found; /* of what was looked at, that much fits the command */
};

bool machine_judge_ask(struct machine_judge *judge,
                       const struct machine_late *late, bool *allowed)
{
    *allowed = judge == NULL || late->client_id.len == 0 ||
               (judge->only_denied && !late->was_denied);
    if (*allowed || judge->left == 0) {
        return *allowed;
    }
    judge->left--;
    *allowed = judge->allow(judge->ctx, late);
    return true;
}

/* False when no question is left. */
static bool ask(struct asking *a, const struct machine_late *late)
{
    struct command_right right = {.id = late->id};
    if (!machine_judge_ask(a->judge, late, &right.allowed)) {
        return false;
    }
    command_right_put(&a->list, &right);
    a->count++;
    return true;
}

static struct machine_late late_of_will(const struct session *s)
{
    return (struct machine_late){
        .id = s->will->row.key,
        .client_id = session_text(s, SESSION_CLIENT_ID),
        .username = session_text(s, SESSION_USERNAME),
        .peer = session_text(s, SESSION_PEER),
        .listener = session_text(s, SESSION_LISTENER),
        .external_login = s->external_login,
        .message = message_parts_of(s->will->message),
    };
}

static bool ask_will(struct asking *a, const struct session *s)
{
    if (s->will == NULL) {
        return true;
    }
    const struct machine_late late = late_of_will(s);
    return ask(a, &late);
}

static struct command_rights rights_of(const struct asking *a)
{
    return (struct command_rights){.asked = a->judge != NULL,
                                   .list = buf_bytes(&a->list),
                                   .count = a->count};
}

/* ---- EXPIRE */

/* Those that are due are taken out to be seen in order, and put back. */
static void ask_due(struct asking *a, uint64_t now_ms, uint32_t max)
{
    struct machine *m = a->m;
    struct session **due = machine_turn(m, max);
    size_t n = 0;
    bool more = true;
    while (more && n < max) {
        struct wheel_item *item = wheel_pop(m->timers, now_ms);
        if (item == NULL) {
            break;
        }
        due[n] = container_of(item, struct durable, timer)->session;
        more = ask_will(a, due[n]);
        a->found += more ? 1 : 0;
        n++;
    }
    for (size_t i = 0; i < n; i++) {
        struct wheel_item *item = &due[i]->durable->timer;
        wheel_add(m->timers, item, item->due, item->order);
    }
}

bool machine_propose_expire(struct machine *m, uint64_t now_ms, uint32_t max,
                            struct machine_judge *judge, struct buf *out)
{
    if (machine_next_expire(m) > now_ms) {
        return false;
    }
    struct asking a = {.m = m, .judge = judge};
    max = max < MACHINE_SLICE_MAX ? max : MACHINE_SLICE_MAX;
    if (judge != NULL) {
        ask_due(&a, now_ms, max);
    }
    bool some = judge == NULL || a.found > 0 || needs_sweep(m) ||
                retained_next_expiry(m->retained) <= now_ms ||
                dedup_next_expiry(m->dedup) <= now_ms ||
                groups_next_due(m->groups) <= now_ms;
    if (some) {
        const struct command c = {
            .type = COMMAND_EXPIRE,
            .expire = {.max = max, .rights = rights_of(&a)},
        };
        command_encode(out, &c);
    }
    buf_close(&a.list);
    return some;
}

/* ---- SETTLE */

/* What the command will take, one by one as machine_do_settle() does. */
static void ask_left(struct asking *a, const struct machine_node *n,
                     uint64_t incarnation)
{
    size_t done = 0;
    struct session *s = machine_left_first(n, incarnation);
    while (s != NULL && done < MACHINE_SETTLE_MAX && ask_will(a, s)) {
        a->found++;
        done += machine_settle_cost(s);
        s = machine_left_next(n, s, incarnation);
    }
}

/* The highest closed incarnation that has left something; 0: none has. */
static uint64_t left_behind(const struct machine_node *n)
{
    uint64_t found = 0;
    if (!list_empty(&n->sessions)) {
        uint64_t incarnation =
            container_of(n->sessions.next, struct session, node_link)
                ->incarnation;
        found = incarnation == n->incarnation ? 0 : incarnation;
    }
    if (!list_empty(&n->interests)) {
        uint64_t incarnation =
            container_of(n->interests.next, struct interest, node_link)
                ->incarnation;
        if (incarnation != n->incarnation && incarnation > found) {
            found = incarnation;
        }
    }
    return found;
}

static bool propose_settle(struct machine *m, uint64_t node,
                           struct machine_judge *judge, struct buf *out)
{
    const struct machine_node *n = &m->nodes[node];
    uint64_t incarnation = left_behind(n);
    if (incarnation == 0) {
        return false;
    }
    struct asking a = {.m = m, .judge = judge};
    if (judge != NULL) {
        ask_left(&a, n, incarnation);
    }
    bool some = judge == NULL || a.found > 0 ||
                machine_left_first(n, incarnation) == NULL;
    if (some) {
        const struct command c = {
            .type = COMMAND_SETTLE,
            .settle = {.node = node,
                       .incarnation = incarnation,
                       .max = MACHINE_SETTLE_MAX,
                       .rights = rights_of(&a)},
        };
        command_encode(out, &c);
    }
    buf_close(&a.list);
    return some;
}

bool machine_work(struct machine *m, struct machine_judge *judge,
                  struct buf *out)
{
    bool any = false;
    for (uint64_t node = 1; node < MACHINE_NODES; node++) {
        any |= propose_settle(m, node, judge, out);
    }
    if (wheel_count(m->ready) > 0 || wheel_count(m->garbage) > 0) {
        const struct command replay = {.type = COMMAND_REPLAY,
                                       .replay_max = MACHINE_SLICE_MAX};
        command_encode(out, &replay);
        any = true;
    }
    return any;
}

/* ---- OPEN */

void machine_judge_open(const struct machine *m, struct machine_judge *judge,
                        struct command_open *open, struct buf *list)
{
    if (judge == NULL) {
        return;
    }
    struct asking a = {.judge = judge};
    const struct session *s = session_by_name(m, open->client_id);
    if (s != NULL) {
        (void)ask_will(&a, s);
    }
    buf_add(list, a.list.data, a.list.len);
    open->rights = (struct command_rights){
        .asked = true, .list = buf_bytes(list), .count = a.count};
    buf_close(&a.list);
}

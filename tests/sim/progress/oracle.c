/* The progress properties; tests/sim/README.md states them. A violation is
 * noted and the run goes on, so that one run can show several. */
#include "tests/sim/progress/progress.h"

#include "base/budget.h"

#include <stdarg.h>
#include <stdio.h>

#define SETTLE_US        (8 * SIM_SECOND)
#define HOLD_US          (3 * SIM_SECOND)
#define ANSWER_US        (100 * SIM_MILLISECOND)
#define PUBLISH_EVERY_US (200 * SIM_MILLISECOND)
#define CONNECT_EVERY_US SIM_SECOND
#define LOOK_EVERY_US    (100 * SIM_MILLISECOND)
#define RECORDS_MAX      50000u
#define LARGE_BYTES      100000u
#define STANDSTILL_US    (5 * SIM_SECOND)
#define PAUSE_US         (2 * SIM_SECOND)
/* A cause counts as true for this long, because reports take time. */
#define CAUSE_AGE_US (2 * SIM_SECOND)
/* A node's report reaches all others within this time. */
#define REPORT_US (200 * SIM_MILLISECOND)
/* A node holds so many copies of an entry, until its next checkpoint. */
#define ENTRY_COPIES 5u
/* A dropped node waits this long before it returns, doubling each time. */
#define RETURN_WAIT_US (10 * SIM_SECOND)

static uint64_t max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static int ms(uint64_t us)
{
    return (int)(us / SIM_MILLISECOND);
}

__attribute__((format(printf, 3, 4))) static void
violated(struct progress *p, unsigned property, const char *format, ...)
{
    char *text = p->oracle.violations[property - 1];
    if (text[0] != '\0' || !p->oracle.running) {
        return;
    }
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof p->oracle.violations[0], format, args);
    va_end(args);
    sim_trace(p->sim, "P%u is violated: %s", property, text);
}

static bool is_violated(const struct progress *p, unsigned property)
{
    return p->oracle.violations[property - 1][0] != '\0';
}

static bool is_sick(const struct progress *p, uint64_t node)
{
    return (p->oracle.sick & CLUSTER_NODE_BIT(node)) != 0;
}

static bool majority_is_healthy(const struct progress *p)
{
    int sick = __builtin_popcountll(p->oracle.sick & ~p->sim->replicas);
    return (size_t)sick <= p->sim->bootstrap_n / 2;
}

/* Nothing has happened that would excuse an election or a lost lease. */
static bool is_load_only(const struct progress *p)
{
    return p->oracle.stable_from == 0 || p->scenario.fault->harmless;
}

/* ---- P1: bystanders are answered */

static void add_bystanders(struct progress *p, uint64_t node)
{
    static const char *const topics[SIM_NODES_MAX] = {
        "own/1", "own/2", "own/3", "own/4", "own/5", "own/6", "own/7"};
    /* It is its own durable subscriber, so its messages take the log. */
    const struct client_spec publisher = {.name = "bystander",
                                          .expiry_s = UINT32_MAX,
                                          .filter = topics[node - 1],
                                          .topic = topics[node - 1],
                                          .payload_bytes = 16};
    const struct client_spec connector = {.name = "visitor", .leaves = true};
    struct oracle_node *o = &p->oracle.nodes[node];
    size_t first = clients_add(p, &publisher, node, 1);
    (void)clients_add(p, &connector, node, 1);
    o->publisher = p->clients[first];
    o->connector = p->clients[first + 1];
    o->publisher->bystander = true;
    o->connector->bystander = true;
}

/* The nodes' probes are spread over the interval. */
static void send_probes(struct progress *p, uint64_t node)
{
    struct oracle_node *o = &p->oracle.nodes[node];
    uint64_t at = p->sim->now + node * 70 * SIM_MILLISECOND;
    bool started = o->publisher->state == CLIENT_READY || p->working;
    if (at % PUBLISH_EVERY_US == 0 && started) {
        client_publish(p, o->publisher, 1);
    }
    if (at % CONNECT_EVERY_US == 0 && o->connector->state == CLIENT_GONE) {
        client_return(p, o->connector);
    }
}

/* The hardware of the healthy nodes; a harmless fault changes all alike. */
static const struct hardware_spec *healthy_spec(const struct progress *p)
{
    return p->scenario.fault->harmless ? &p->hardware[1].spec : &p->spec;
}

/* Two hops between nodes, one log write and the time to apply it. */
static uint64_t transfer_us(const struct progress *p, uint64_t bytes)
{
    const struct hardware_spec *spec = healthy_spec(p);
    return bytes * 2 * SIM_SECOND / spec->link_rate +
           bytes * 2 * SIM_SECOND / spec->disk_rate +
           bytes * HARDWARE_BYTE_NS / 1000;
}

void oracle_published(struct progress *p, uint64_t bytes)
{
    struct oracle *o = &p->oracle;
    if (bytes < LARGE_BYTES) {
        return;
    }
    if (p->sim->now > o->transfer_until) {
        o->transfer_from = p->sim->now;
        o->transfer_until = p->sim->now;
        o->transfer_bytes = 0;
    }
    o->transfer_bytes += bytes;
    if (o->fault_at != 0 && p->sim->now < o->fault_at + REPORT_US) {
        o->early_bytes = bytes;
    }
    o->transfer_until += transfer_us(p, bytes);
}

/* A faulty node may show its fault late, when the load reaches it. It may then
 * hold the others back once in each of its incarnations. */
static bool begins_hold(struct progress *p, uint64_t since)
{
    struct oracle *o = &p->oracle;
    CLUSTER_FOREACH_NODE (id, p->scenario.fault->brief ? 0 : o->sick) {
        struct oracle_node *faulty = &o->nodes[id];
        uint64_t incarnation = p->sim->nodes[id].incarnation;
        if (incarnation > faulty->closed_incarnation &&
            incarnation != faulty->held_incarnation) {
            sim_trace(p->sim, "node %d holds the others back", (int)id);
            faulty->held_incarnation = incarnation;
            o->stable_from = max(o->stable_from, since + HOLD_US);
            return true;
        }
    }
    return false;
}

static void check_wait(struct progress *p, uint64_t node, const char *packet,
                       uint64_t since)
{
    struct oracle *o = &p->oracle;
    const struct hardware_spec *spec = healthy_spec(p);
    uint64_t now = p->sim->now;
    uint64_t stable_from = max(o->stable_from, o->nodes[node].stable_from);
    uint64_t from = max(since, stable_from);
    uint64_t allowed = ANSWER_US + 8 * spec->latency_us + 2 * spec->sync_us;
    if (o->transfer_from <= from + allowed) {
        from = max(from, o->transfer_until);
    }
    if (since >= o->nodes[node].stable_from) {
        o->longest_wait = max(o->longest_wait, now - since);
    }
    if (now > from + allowed && !begins_hold(p, from)) {
        violated(p, 1, "a bystander's %s on node %d waited more than %d ms",
                 packet, (int)node, ms(from + allowed - since));
    }
}

static void check_bystanders(struct progress *p, uint64_t node)
{
    const struct client *publisher = p->oracle.nodes[node].publisher;
    const struct client *connector = p->oracle.nodes[node].connector;
    if (publisher->answered < publisher->queued) {
        check_wait(p, node, "PUBLISH",
                   publisher->queued_at[publisher->answered]);
    }
    if (connector->connect_since != 0) {
        check_wait(p, node, "CONNECT", connector->connect_since);
    }
}

/* ---- P2 and P3: bounded work and memory */

/* A message that was accepted before a node ran short of memory cannot be
 * refused. It may use the room between that node's limit and its ceiling. */
static uint64_t unrefusable_bytes(const struct progress *p, uint64_t node)
{
    bool small = (p->scenario.fault->causes & 1u << CLUSTER_CAUSE_MEMORY) != 0;
    return small && is_sick(p, node) ? ENTRY_COPIES * p->oracle.early_bytes : 0;
}

static void check_memory(struct progress *p, struct sim_node *n)
{
    uint64_t used = hardware_memory_used(n);
    uint64_t limit = n->hardware->spec.memory_limit;
    p->oracle.most_memory = max(p->oracle.most_memory, used);
    if (used > limit + unrefusable_bytes(p, n->id)) {
        violated(p, 3, "node %d uses %d MiB, and its limit is %d MiB",
                 (int)n->id, (int)(used / SIM_MIB), (int)(limit / SIM_MIB));
    }
    if (used > limit / BUDGET_DEFAULT_PERCENT * 100) {
        oracle_finish(p); /* the kernel would end the process */
    }
}

void oracle_applied(struct progress *p, struct sim_node *n,
                    const struct cluster_entry *e, uint64_t records)
{
    p->oracle.most_records = max(p->oracle.most_records, records);
    if (e->level >= 3 && records > RECORDS_MAX) {
        violated(p, 2, "entry %d changed %d records", (int)e->index,
                 (int)records);
    }
    check_memory(p, n);
}

/* ---- P4: the work advances */

static struct work measure_work(const struct progress *p)
{
    const struct sim_node *best = NULL;
    for (unsigned id = 1; id <= p->sim->opt.nodes; id++) {
        const struct sim_node *n = &p->sim->nodes[id];
        if (n->alive && (best == NULL ||
                         core_applied(n->core) > core_applied(best->core))) {
            best = n;
        }
    }
    if (best == NULL) {
        return (struct work){.total = 1};
    }
    return p->scenario.workload->measure(
        p, replica_machine(progress_replica(best)));
}

static void check_work(struct progress *p)
{
    struct oracle *o = &p->oracle;
    uint64_t now = p->sim->now;
    struct work work = measure_work(p);
    if (work.done >= work.total || work.done != o->work_done ||
        !majority_is_healthy(p)) {
        o->work_done = work.done;
        o->work_moved_at = now;
    }
    uint64_t from = max(max(o->work_moved_at, p->work.peak_at),
                        max(o->stable_from, o->transfer_until));
    if (now > from + STANDSTILL_US) {
        violated(p, 4, "the workload stands still at %d of %d", (int)work.done,
                 (int)work.total);
    }
}

/* ---- P5: no needless elections or drops */

/* Each drop is followed by a wait of 10 s, 20 s, 40 s and so on. */
static uint64_t drops_allowed(const struct progress *p, uint64_t node)
{
    if (is_load_only(p) || (p->targets & CLUSTER_NODE_BIT(node)) == 0 ||
        p->scenario.target == TARGET_MAJORITY) {
        return 0;
    }
    uint64_t drops = 1;
    uint64_t lasts_us = p->scenario.fault->brief ? 0 : p->sim->opt.seconds;
    lasts_us *= SIM_SECOND;
    for (uint64_t wait = RETURN_WAIT_US; wait < lasts_us; wait *= 2) {
        lasts_us -= wait;
        drops++;
    }
    return drops;
}

void oracle_node_down(struct progress *p, uint64_t node, uint64_t incarnation)
{
    struct oracle_node *o = &p->oracle.nodes[node];
    if (incarnation <= o->closed_incarnation) {
        return; /* another node has applied it before */
    }
    o->closed_incarnation = incarnation;
    o->dropped_at = p->sim->now;
    o->drops += p->oracle.running;
    if (o->drops > drops_allowed(p, node)) {
        violated(p, 5, "node %d was dropped %d times; %d are allowed",
                 (int)node, (int)o->drops, (int)drops_allowed(p, node));
    }
}

static void check_elections(struct progress *p)
{
    uint64_t elections = sim_totals.elections - p->oracle.elections_before;
    uint64_t allowed = is_load_only(p) ? 0 : 1;
    if (elections > allowed) {
        violated(p, 5, "%d leaders were elected; %d are allowed",
                 (int)elections, (int)allowed);
    }
}

static void check_lease(struct progress *p, const struct sim_node *n)
{
    if (is_load_only(p) && n->lease_until <= sim_boot_ms(n)) {
        violated(p, 5, "node %d lost its lease without a fault", (int)n->id);
    }
}

/* ---- P6: refusals and long pauses have a true cause and an alarm */

static bool is_recent(const struct progress *p, uint64_t at)
{
    return at != 0 && p->sim->now <= at + CAUSE_AGE_US;
}

/* The truth is taken from the hardware, and not from the node's report. */
static void note_causes(struct progress *p, struct sim_node *n)
{
    struct oracle_node *o = &p->oracle.nodes[n->id];
    const struct hardware *h = n->hardware;
    struct space_usage usage = {0};
    hardware_disk_measure(n, &usage);
    if (hardware_memory_used(n) >=
        h->spec.memory_limit / 100 * BUDGET_RELAXED_PERCENT) {
        o->memory_short_at = p->sim->now;
    }
    if (usage.state.disk_free < 2 * SPACE_RESERVE_MAX) {
        o->disk_short_at = p->sim->now;
    }
    if (h->process.checkpoint_write.active || h->process.busy ||
        core_applied(n->core) < p->sim->top) {
        o->lagged_at = p->sim->now;
    }
    if (h->process.decision.refusal != CLUSTER_ACCEPTS) {
        o->refused_at = p->sim->now;
    }
}

static void check_refusal(struct progress *p, const struct cluster_status *s)
{
    const struct oracle_node *cause = &p->oracle.nodes[s->refusal_node];
    bool disk = s->refusal == CLUSTER_REFUSES_DISK;
    if (s->refusal != CLUSTER_ACCEPTS &&
        !is_recent(p, disk ? cause->disk_short_at : cause->memory_short_at)) {
        violated(p, 6, "node %d refuses messages, but node %d has enough %s",
                 (int)s->id, (int)s->refusal_node,
                 disk ? "disk space" : "memory");
    }
}

/* An alarm names only a faulty node, with a cause that its fault explains. */
static void check_alarms(struct progress *p, const struct cluster_status *s)
{
    CLUSTER_FOREACH_NODE (id, s->health.degraded) {
        enum cluster_cause cause = s->health.causes[id];
        if (is_load_only(p) || (p->targets & CLUSTER_NODE_BIT(id)) == 0 ||
            (p->scenario.fault->causes & 1u << cause) == 0) {
            violated(p, 6, "node %d raises a false alarm for node %d: %s",
                     (int)s->id, (int)id, cluster_cause_name(cause));
        }
    }
}

/* A node that responds, but has been kept out for a while, has an alarm. */
static void check_dropped(struct progress *p, const struct sim_node *n,
                          const struct cluster_status *s)
{
    CLUSTER_FOREACH_NODE (id, p->oracle.sick & ~core_live(n->core)) {
        const struct sim_node *dropped = &p->sim->nodes[id];
        if (dropped->alive && !dropped->paused && p->oracle.healed_at == 0 &&
            !is_recent(p, p->oracle.nodes[id].dropped_at) &&
            (s->health.degraded & CLUSTER_NODE_BIT(id)) == 0) {
            violated(p, 6, "node %d has no alarm for the dropped node %d",
                     (int)n->id, (int)id);
        }
    }
}

static void check_pause(struct progress *p, const struct sim_node *n,
                        const struct cluster_status *s)
{
    struct oracle_node *o = &p->oracle.nodes[n->id];
    if (!n->hardware->process.decision.paused) {
        o->paused_since = 0;
        return;
    }
    o->paused_since = o->paused_since != 0 ? o->paused_since : p->sim->now;
    if (p->sim->now <= o->paused_since + PAUSE_US + 2 * LOOK_EVERY_US) {
        return;
    }
    uint64_t lagging = 0;
    for (unsigned id = 1; id <= p->sim->opt.nodes; id++) {
        lagging |= is_recent(p, p->oracle.nodes[id].lagged_at)
                       ? CLUSTER_NODE_BIT(id)
                       : 0;
    }
    if ((s->behind & lagging) == 0) {
        violated(p, 6,
                 "node %d pauses publishers for nodes 0x%x, which keep up",
                 (int)n->id, (unsigned)s->behind);
    } else if (s->paused_ms < PAUSE_US / SIM_MILLISECOND) {
        violated(p, 6, "node %d has paused publishers for 2 s without an alarm",
                 (int)n->id);
    }
}

void oracle_refused(struct progress *p, const struct client *c, uint8_t reason)
{
    const struct oracle *o = &p->oracle;
    if (p->hardware[c->node].process.decision.refusal == CLUSTER_ACCEPTS &&
        !is_recent(p, o->nodes[c->node].refused_at)) {
        violated(p, 6, "node %d refused %s with 0x%02X, and shows no cause",
                 (int)c->node, c->id, reason);
    }
    if (c->bystander && !is_sick(p, c->node) && majority_is_healthy(p) &&
        p->sim->now > max(o->stable_from, o->nodes[c->node].stable_from) &&
        !begins_hold(p, p->sim->now)) {
        violated(p, 1, "node %d refused a bystander with 0x%02X", (int)c->node,
                 reason);
    }
}

/* ---- P7: a healed node serves again */

/* A message that was published after the fault is accepted, and none waits. */
static bool serves(const struct progress *p, const struct sim_node *n)
{
    const struct client *c = p->oracle.nodes[n->id].publisher;
    return c->answered > 0 && c->answered == c->queued &&
           c->queued_at[c->answered - 1] > p->oracle.healed_at &&
           n->hardware->process.decision.refusal == CLUSTER_ACCEPTS;
}

static uint64_t return_allowed_us(const struct progress *p, uint64_t node)
{
    uint64_t bytes = 0;
    for (unsigned id = 1; id <= p->sim->opt.nodes; id++) {
        const struct sim_disk *d = &p->sim->nodes[id].disk;
        bytes = max(bytes, d->state.len + d->bytes);
    }
    uint64_t drops = p->oracle.nodes[node].drops;
    uint64_t wait_us = p->scenario.fault->brief || drops == 0
                           ? 0
                           : RETURN_WAIT_US << (drops < 6 ? drops - 1 : 5);
    return SETTLE_US + transfer_us(p, bytes) + wait_us;
}

static void check_return(struct progress *p, const struct sim_node *n)
{
    struct oracle *o = &p->oracle;
    uint64_t now = p->sim->now;
    if (serves(p, n)) {
        sim_trace(p->sim, "node %d serves again", (int)n->id);
        if (!majority_is_healthy(p)) {
            o->stable_from = now + SETTLE_US;
        }
        o->sick &= ~CLUSTER_NODE_BIT(n->id);
        o->nodes[n->id].stable_from = now + SETTLE_US;
    } else if (now > o->healed_at + return_allowed_us(p, n->id)) {
        violated(p, 7, "node %d does not serve %d ms after its fault ended",
                 (int)n->id, ms(now - o->healed_at));
    }
}

/* ---- the run */

void oracle_start(struct progress *p)
{
    p->oracle.running = true;
    p->oracle.elections_before = sim_totals.elections;
    for (unsigned id = 1; id <= p->sim->opt.nodes; id++) {
        add_bystanders(p, id);
    }
}

static void check_node(struct progress *p, struct sim_node *n)
{
    note_causes(p, n);
    check_memory(p, n);
    check_lease(p, n);
    if (is_sick(p, n->id) && p->oracle.healed_at != 0) {
        check_return(p, n);
    }
    if (!is_sick(p, n->id) && majority_is_healthy(p)) {
        check_bystanders(p, n->id);
    }
    /* A node without a lease serves no client, whatever else it reports. */
    if (n->lease_until <= sim_boot_ms(n)) {
        p->oracle.nodes[n->id].paused_since = 0;
    } else if (p->sim->now % LOOK_EVERY_US == 0) {
        struct cluster_status status;
        replica_status(progress_replica(n), &status);
        check_refusal(p, &status);
        check_alarms(p, &status);
        check_dropped(p, n, &status);
        check_pause(p, n, &status);
    }
}

void oracle_step(struct progress *p)
{
    for (unsigned id = 1; id <= p->sim->opt.nodes; id++) {
        if (p->sim->nodes[id].alive) {
            check_node(p, &p->sim->nodes[id]);
        }
        send_probes(p, id);
    }
    check_elections(p);
    if (p->working && p->sim->now % (SIM_SECOND / 2) == 0) {
        check_work(p);
    }
}

void oracle_fault_began(struct progress *p)
{
    struct oracle *o = &p->oracle;
    uint64_t now = p->sim->now;
    o->fault_at = now;
    o->early_bytes =
        now < o->transfer_until + SIM_SECOND ? o->transfer_bytes : 0;
    if (!p->scenario.fault->harmless) {
        o->sick = p->targets;
        o->stable_from = now + SETTLE_US;
    } else if (now < o->transfer_until) {
        /* A message on its way now has the slower links before it. */
        o->transfer_until =
            max(o->transfer_until,
                o->transfer_from + transfer_us(p, o->transfer_bytes));
    }
}

void oracle_fault_ended(struct progress *p)
{
    struct oracle *o = &p->oracle;
    o->healed_at = p->sim->now;
    if (p->scenario.fault->harmless && p->scenario.fault->begin != NULL) {
        /* Frames that were sent over the slower links are still on their way.
         */
        o->stable_from = o->healed_at + SIM_SECOND;
    }
}

/* The run is watched until it has been stable for a second. */
bool oracle_is_finished(const struct progress *p)
{
    const struct oracle *o = &p->oracle;
    if (p->sim->now < max(o->stable_from, o->healed_at) + SIM_SECOND) {
        return false;
    }
    if (o->sick != 0) {
        return is_violated(p, 7);
    }
    struct work work = measure_work(p);
    return work.done >= work.total || is_violated(p, 4);
}

void oracle_finish(struct progress *p)
{
    struct oracle *o = &p->oracle;
    if (!o->running) {
        return;
    }
    o->running = false;
    sim_trace(p->sim,
              "longest wait of a bystander %d ms, largest entry %d records, "
              "peak memory %d MiB",
              ms(o->longest_wait), (int)o->most_records,
              (int)(o->most_memory / SIM_MIB));
    struct buf text = {0};
    const char *first = NULL;
    for (unsigned i = 0; i < SIM_PROPERTIES; i++) {
        if (is_violated(p, i + 1)) {
            sim_totals.violations[i]++;
            buf_printf(&text, "%sP%u", first == NULL ? "" : " ", i + 1);
            first = first != NULL ? first : o->violations[i];
        }
    }
    if (first != NULL) {
        sim_fail("%.*s: %s", (int)text.len, (const char *)text.data, first);
    }
    buf_close(&text);
}

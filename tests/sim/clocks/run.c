/* Whole nodes with timers, whose clocks are set and whose backups are restored.
 * The invariants C1 to C4 are in tests/sim/README.md. */
#include "base/mem.h"
#include "broker/state/model/clock.h"
#include "cluster/core/entry.h"
#include "cluster/raft/consensus.h"
#include "tests/sim/default_node.h"

#include <inttypes.h>
#include <stdlib.h>

#define HOUR_MS  INT64_C(3600000)
#define DAY_MS   (24 * HOUR_MS)
#define START_MS INT64_C(1700000000000)
#define DELAY_MS (2 * HOUR_MS)
#define DATE_MS  (START_MS + 1000 * DAY_MS) /* no run reaches it */
#define SLACK_MS 3000                       /* the calendar tolerates 2 s */
#define ROUNDS   4
#define BURST    100U

struct run {
    struct sim *sim;
    int64_t skipped_ms;     /* true time that was not simulated */
    int64_t wrong_ms;       /* of a majority's clocks */
    uint64_t delays, dates; /* acknowledged, and not yet due */
    /* A start with slow clocks hides its outage, which a correction during the
     * next restart brings to light. Only then may delays lose that much. */
    int64_t hidden_ms, excused_ms;
};

static int64_t true_ms(const struct run *run)
{
    return START_MS + (int64_t)(run->sim->now / SIM_MS) + run->skipped_ms;
}

static void pass(struct sim *s, uint64_t ms)
{
    sim_advance(s, s->now + ms * SIM_MS);
}

static struct machine *machine_of(const struct sim_node *n)
{
    return replica_machine(((const struct mq_node *)n->machine)->replica);
}

static bool is_whole(struct sim *s)
{
    return sim_check_converged(s) &&
           __builtin_popcountll(core_live(sim_leader(s)->core)) ==
               (int)s->opt.nodes;
}

/* Starts all nodes and waits until they agree. False if the run has failed. */
static bool settle(struct sim *s)
{
    for (uint64_t id = 1; id <= s->opt.nodes; id++) {
        if (!s->nodes[id].alive) {
            sim_schedule(s, sim_below(s, UINT64_C(1500) * SIM_MS),
                         (struct sim_event){.kind = SIM_START, .node = id});
        }
    }
    unsigned calm = 0;
    for (unsigned i = 0; i < 120 && calm < 3 && !s->failed; i++) {
        pass(s, 500);
        calm = is_whole(s) ? calm + 1 : 0;
    }
    if (calm < 3 && !s->failed) {
        sim_fail("C4: the nodes do not agree");
    }
    return !s->failed;
}

/* ---- timers; the payload is the true time of publishing */

static void count_accepted(void *count, int status,
                           const struct machine_result *result)
{
    *(uint64_t *)count += status == 0 && result->reason == 0;
}

static void submit(struct sim *s, const struct command *c, unsigned times,
                   uint64_t *accepted)
{
    struct sim_node *n = &s->nodes[1 + sim_below(s, s->opt.nodes)];
    struct buf encoded = {0};
    command_encode(&encoded, c);
    sim_turn_begin(n);
    for (unsigned i = 0; i < times; i++) {
        replica_submit(((struct mq_node *)n->machine)->replica,
                       buf_bytes(&encoded),
                       accepted != NULL ? count_accepted : NULL, accepted);
    }
    sim_turn_end(n);
    buf_close(&encoded);
}

static bool schedule(struct run *run)
{
    uint8_t payload[8];
    (void)bytes_put_u64(payload, (uint64_t)true_ms(run));
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.delayed = true,
                    .delay = DELAY_MS,
                    .expiry_s = UINT32_MAX,
                    .message = {.topic = bytes_str("t"),
                                .payload = {payload, sizeof payload}}}};
    submit(run->sim, &c, BURST, &run->delays);
    c.publish.delay_absolute = true;
    c.publish.delay = DATE_MS;
    submit(run->sim, &c, BURST, &run->dates);
    return settle(run->sim);
}

static uint64_t cluster_ms(const struct sim_node *n)
{
    return sim_boot_ms(n) + (uint64_t)core_time_offset(n->core);
}

static bool check_timer(void *ctx, const struct delayed_view *v)
{
    const struct run *run = ctx;
    const struct sim_node *n = sim_leader(run->sim);
    struct reader payload = reader_of(v->message.payload);
    int64_t waited_ms = true_ms(run) - (int64_t)reader_u64(&payload);
    int64_t left_ms = (int64_t)(v->due_ms - cluster_ms(n));
    if (v->on_calendar) {
        if (calendar_date(machine_clock(machine_of(n))->calendar, v->due_ms) !=
            DATE_MS) {
            sim_fail("C2: a fixed due time has changed");
        }
    } else if (waited_ms + left_ms < DELAY_MS - SLACK_MS - run->excused_ms ||
               left_ms > DELAY_MS + SLACK_MS) {
        sim_fail("C1: a delay has %" PRId64 " ms left after %" PRId64, left_ms,
                 waited_ms);
    }
    return !run->sim->failed;
}

static bool check(struct run *run)
{
    if (!settle(run->sim)) {
        return false;
    }
    const struct sim_node *n = sim_leader(run->sim);
    const struct machine_clock *clock = machine_clock(machine_of(n));
    const struct delayed *timers = machine_delayed(machine_of(n));
    int64_t off_ms = (int64_t)calendar_date(clock->calendar, cluster_ms(n)) +
                     clock->held_ms - true_ms(run) - run->wrong_ms;
    if (delayed_count(timers) != run->delays + run->dates) {
        sim_fail("%s: %" PRIu64 " timers wait, not %" PRIu64,
                 clock->frozen ? "C3" : "C1", delayed_count(timers),
                 run->delays + run->dates);
    } else if (llabs(off_ms) > SLACK_MS ||
               (clock->held_ms != 0) !=
                   (run->wrong_ms > CALENDAR_JUMP_MAX_MS)) {
        sim_fail("C2: the calendar is off by %" PRId64
                 " ms, and holds %" PRId64,
                 off_ms, clock->held_ms);
    } else {
        delayed_list(timers, 0, check_timer, run);
    }
    return !run->sim->failed;
}

/* ---- mistakes */

static void crash_all(struct sim *s)
{
    for (uint64_t id = 1; id <= s->opt.nodes; id++) {
        sim_node_crash(&s->nodes[id], false);
    }
}

/* Often hits a sweep, or the end of a freeze. */
static void maybe_crash_one(struct sim *s)
{
    pass(s, sim_below(s, 400));
    struct sim_node *n = &s->nodes[1 + sim_below(s, s->opt.nodes)];
    if (n->alive && sim_below(s, 2) == 0) {
        sim_node_crash(n, false);
    }
}

/* Every third seed pairs the steps with a lost or an unreadable disk. */
static void maybe_spoil_disk(struct sim *s)
{
    if (s->opt.seed % 3 != 0 || s->opt.nodes < 3) {
        return;
    }
    struct sim_node *n = &s->nodes[1 + sim_below(s, s->opt.nodes)];
    if (n->alive) {
        sim_node_crash(n, false);
    }
    if (sim_below(s, 2) == 0) {
        sim_node_wipe(n, true);
    } else {
        n->disk.fault = CLUSTER_DATA_UNREADABLE;
    }
    sim_totals.mistakes++;
}

/* Whether all nodes vote, so that the cluster can repair any of them. */
static bool all_vote(struct sim *s)
{
    struct cluster_status status;
    core_status(sim_leader(s)->core, &status);
    unsigned voters = 0;
    for (size_t i = 0; i < status.member_count; i++) {
        voters += status.members[i].voter;
    }
    return voters == s->opt.nodes;
}

/* One node may get a time of its own. */
static void set_clocks(struct run *run, int64_t wrong_ms, uint64_t odd_node)
{
    struct sim *s = run->sim;
    sim_trace(s, "the clocks are off by %" PRId64 " ms", wrong_ms);
    run->wrong_ms = wrong_ms;
    for (uint64_t id = 1; id <= s->opt.nodes; id++) {
        struct sim_node *n = &s->nodes[id];
        int64_t own_ms =
            id == odd_node ? ((int64_t)sim_below(s, 200) - 100) * DAY_MS : 0;
        n->drift_ppm = 0;
        n->wall_offset_ms =
            true_ms(run) + wrong_ms + own_ms - (int64_t)sim_boot_ms(n);
    }
}

static bool step_clocks(struct run *run, int64_t wrong_ms)
{
    struct sim *s = run->sim;
    /* No cluster could tell this from a real outage. */
    bool plausible = wrong_ms > 0 && wrong_ms <= CALENDAR_JUMP_MAX_MS;
    bool restarts = !plausible && sim_below(s, 2) == 0;
    int64_t begin_ms = true_ms(run) - (int64_t)(cluster_ms(sim_leader(s)) -
                                                sim_leader(s)->last_stamp);
    bool repairable = all_vote(s);
    if (restarts) {
        run->excused_ms += run->hidden_ms;
        crash_all(s);
    }
    set_clocks(run, wrong_ms, sim_below(s, UINT64_C(2) * s->opt.nodes));
    maybe_crash_one(s);
    if (repairable) {
        maybe_spoil_disk(s);
    }
    bool ok = check(run);
    run->hidden_ms = restarts && wrong_ms < 0 ? true_ms(run) - begin_ms : 0;
    return ok;
}

/* As offline_restore() with --frozen, into node 1. The others are emptied. */
static void install_backup(struct sim *s, struct bytes position,
                           struct bytes rows)
{
    struct sim_disk *disk = &s->nodes[1].disk;
    struct consensus_config alone = {
        .n = 1, .servers = {{.id = 1, .voter = true, .address = "node1:1"}}};
    struct buf config = {0};
    struct buf frozen = {0};
    struct position at;
    if (position_decode(position, &at) != 0) {
        sim_fail("C4: the backup has no position");
        return;
    }
    for (uint64_t id = 1; id <= s->opt.nodes; id++) {
        sim_node_wipe(&s->nodes[id], true);
    }
    consensus_config_encode(&alone, &config);
    at.config = buf_bytes(&config);
    at.index = at.config_index = s->top + 1000 + (UINT64_C(1) << 43);
    at.origin = s->origin = (uint32_t)rand_u64(&s->random) | 1;
    position_encode(&at, &disk->position);
    disk->term = at.term;
    disk->first = at.index + 1;
    setting_row_write(&frozen, bytes_str(FROZEN_SETTING),
                      bytes_str(FROZEN_VALUE));
    sim_state_put(rows, ROW_SETTING, SETTING_FROZEN_KEY, buf_bytes(&frozen),
                  &disk->state);
    buf_close(&config);
    buf_close(&frozen);
}

static bool restore(struct run *run)
{
    struct sim *s = run->sim;
    struct sim_node *source = sim_leader(s);
    struct buf position = {0};
    struct buf rows = {0};
    sim_run_as(source, 0);
    core_position(source->core, &position);
    sim_state_cut(source->checkpoint, &rows);
    crash_all(s);
    install_backup(s, buf_bytes(&position), buf_bytes(&rows));
    buf_close(&position);
    buf_close(&rows);
    run->skipped_ms += DAY_MS;
    set_clocks(run, 0, 0);
    if (!check(run) || !step_clocks(run, 0)) {
        return false;
    }
    while (!s->failed && machine_clock(machine_of(sim_leader(s)))->frozen) {
        submit(s,
               &(struct command){.type = COMMAND_CLOCK,
                                 .clock.action = CLOCK_UNFREEZE},
               1, NULL);
        maybe_crash_one(s);
        (void)settle(s);
    }
    run->delays = 0;
    return check(run);
}

static void drive(struct sim *s)
{
    static const int64_t wrong_ms[] = {HOUR_MS, -HOUR_MS, 10 * DAY_MS,
                                       360 * DAY_MS, -360 * DAY_MS};
    struct run *run = mem_zalloc(1, sizeof *run);
    run->sim = s;
    s->shared = run;
    sim_begin(s);
    s->calm = true;
    s->grows = true;
    s->disk_max = UINT64_C(10) * SIM_MS;
    set_clocks(run, 0, 0);
    pass(s, 5000);
    bool ok = settle(s);
    for (int round = 0; ok && round < ROUNDS && schedule(run); round++) {
        uint64_t kinds = sizeof wrong_ms / sizeof *wrong_ms;
        uint64_t kind = sim_below(s, kinds + 1);
        ok = kind == kinds ? restore(run)
                           : step_clocks(run, wrong_ms[kind]) &&
                                 schedule(run) && step_clocks(run, 0);
    }
}

static void node_destroy(void *m)
{
    default_node_close(m, NULL, 0);
    mem_free(m);
}

static void no_clients(void *m, struct rand *random, bool calm)
{
}

const struct sim_machine sim_clocks = {
    .name = "clocks",
    .entry_bytes_max = 2 * (size_t)LANE_READ_BYTES,
    .create = default_node_create,
    .load = default_node_load,
    .destroy = node_destroy,
    .install = default_node_install,
    .hash = default_node_hash,
    .hash_every = 16,
    .save = default_node_save,
    .run = default_node_run,
    .step = no_clients,
    .forget = mem_free,
    .drive = drive,
};

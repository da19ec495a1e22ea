/* Random histories of one group with a small head: every job is in exactly one
 * place or has one recorded end, keys stay in order, and reloaded replicas are
 * equal. SEEDS sets the number of runs. */
#include "tests/broker/state/side_world.h"

#include "base/rand.h"

#include <inttypes.h>

#define STEPS 700u
#define KEYS  60u

static const struct scenario {
    const char *policy;
    bool ordered;
    bool drops; /* the policy itself removes jobs */
} scenarios[] = {
    {"retry_min_s=1 retry_max_s=8", false, false},
    {"retry_min_s=2 max_deliveries=3 strategy=sticky", false, false},
    {"retry_min_s=1 max_age_s=6 on_max_age=dead_letter", false, false},
    {"retry_min_s=3 max_messages=30 overflow=drop_oldest", false, true},
    {"retry_min_s=3 max_bytes=9000 overflow=drop_oldest", false, true},
    {"retry_min_s=1 max_deliveries=2 max_messages=40", false, true},
    {"retry_min_s=2 strategy=hash_topic ordered=true", true, false},
    {"strategy=hash_topic ordered=true max_deliveries=2", true, false},
    {"retry_min_s=2 strategy=hash_topic ordered=true max_messages=40 "
     "overflow=drop_oldest",
     true, true},
    /* These need level 4. */
    {"retry_min_s=2 ordered=true max_inflight_per_key=99", true, false},
    {"retry_min_s=1 ordered=true fair=true", true, false},
    {"retry_min_s=2 strategy=hash_topic ordered=true fair=true", true, false},
    {"retry_min_s=1 strategy=hash_topic", false, false},
    {"retry_min_s=1 fair=true max_inflight_per_key=2", false, false},
};

static struct run {
    uint64_t seed;
    struct rand random;
    const struct scenario *scenario;
    unsigned published, key_count;
    unsigned keys[JOBS_MAX], next_of_key[KEYS];
    bool may_vanish[JOBS_MAX];
    bool healed;
} run;

/* Over all runs. */
static unsigned sightings[IN_KEY_LANE + 1], holes;

static unsigned below(uint64_t n)
{
    return (unsigned)rand_below(&run.random, n);
}

static enum answer answer_randomly(unsigned job)
{
    if (run.scenario->ordered && jobs[job].deliveries == 0) {
        unsigned *next = &run.next_of_key[run.keys[job]];
        cr_assert_geq(job, *next, "seed %" PRIu64 ": out of order", run.seed);
        *next = job + 1;
    }
    if (run.healed) {
        return ANSWER_ACK;
    }
    if (run.scenario->ordered) {
        return run.keys[job] % 5 < 2 ? ANSWER_NONE : ANSWER_ACK;
    }
    return below(10) < 7   ? ANSWER_REJECT
           : below(4) == 0 ? ANSWER_NONE
                           : ANSWER_ACK;
}

/* A pause recalls reservations. These consumers were sent everything. */
static void answer_recall(const struct consumer *c)
{
    while (react_once()) {
    }
    const struct group_member *m =
        groups_member_find(machine_groups(f->m[0]), the_group(), c->session);
    if (m == NULL || !m->recalled) {
        return;
    }
    struct buf list = {0};
    command_report_put(&list,
                       &(struct command_report){.kind = REPORT_RETURN,
                                                .session = c->session,
                                                .conn = c->conn,
                                                .member = m->row.key,
                                                .number = m->last_number,
                                                .epoch = m->returns + 1});
    const struct command ack = {.type = COMMAND_ACK,
                                .ack = {buf_bytes(&list), 1}};
    (void)fixture_apply(f, c->node, &ack);
    buf_close(&list);
}

static void apply_policy(const char *gate)
{
    char *words = mem_printf("declared=true on_reject=retry prefetch=2 %s%s",
                             run.scenario->policy, gate);
    set_policy(words);
    mem_free(words);
    for (size_t i = 0; i < CONSUMERS; i++) {
        answer_recall(&consumers[i]);
    }
}

static void publish_some(void)
{
    for (unsigned n = below(4); n > 0; n--) {
        unsigned job = run.published++;
        uint32_t expiry_s = below(20) == 0 ? 1 + below(5) : 0;
        char topic[8];
        run.keys[job] = below(2) == 0 ? 0 : below(run.key_count);
        run.may_vanish[job] = expiry_s != 0 || run.scenario->drops;
        (void)snprintf(topic, sizeof topic, "t/%u", run.keys[job]);
        (void)publish_sized(job, topic, below(3) == 0 ? 400 : 4, expiry_s);
    }
}

static void operate_randomly(void)
{
    unsigned job = below(run.published + 1);
    take_census();
    const struct sighting *s = &census[job];
    uint64_t id = s->job_id != 0 && below(2) == 0 ? s->job_id : s->message_id;
    unsigned choice = below(12);
    if (choice == 0) {
        (void)operate(COMMAND_JOBS_RETRY_ALL, 0);
    } else if (choice == 1) {
        (void)request_letters(GROUP, true, 0);
    } else if (choice < 6) {
        (void)operate(COMMAND_JOBS_RETRY, id);
    } else if (s->copies > 0) {
        run.may_vanish[job] |= operate(COMMAND_JOBS_DELETE, id).reason == 0;
    }
}

/* Either machine leads, and other commands may precede its proposal. */
static void lead_once(void)
{
    struct buf batch = {0};
    (void)fixture_round(f, below(2), &batch);
    if (below(4) == 0) {
        publish_some();
        (void)answer_oldest(below(CONSUMERS), ANSWER_ACK);
    }
    if (below(8) == 0) {
        operate_randomly();
    }
    note_effects();
    if (batch.len > 0) {
        (void)fixture_batch(f, 1, buf_bytes(&batch));
    }
    buf_close(&batch);
}

static void change_surroundings(void)
{
    static const char *const gates[] = {"", "", " paused=true",
                                        " rate_messages=20", " max_inflight=3"};
    size_t i = below(CONSUMERS);
    unsigned choice = below(6);
    if (choice == 0) {
        apply_policy(gates[below(sizeof gates / sizeof *gates)]);
    } else if (choice == 1) {
        set_limit("queue_memory_max", below(3) == 0 ? "3000" : "0");
    } else if (consumers[i].conn == 0) {
        join(i, 1, false);
    } else if (choice == 2) {
        leave(i);
    }
}

static void check_places(void)
{
    uint64_t vanished = 0;
    take_census();
    (void)read_letters(GROUP);
    for (unsigned job = 0; job < run.published; job++) {
        unsigned places =
            census[job].copies + jobs[job].letters + jobs[job].acknowledged;
        cr_assert(places == 1 || (places == 0 && run.may_vanish[job]),
                  "seed %" PRIu64 ": job %u is in %u places", run.seed, job,
                  places);
        vanished += places == 0;
        sightings[census[job].place] += census[job].copies;
    }
    cr_assert_eq(vanished, dropped_in_all(), "seed %" PRIu64, run.seed);
    const struct group *g = the_group();
    for (const struct lane *l = NULL; (l = group_next_lane(g, l)) != NULL;) {
        holes += lane_span(l) - l->count;
    }
}

static void step(void)
{
    unsigned choice = below(100);
    if (choice < 25) {
        publish_some();
    } else if (choice < 60) {
        lead_once();
    } else if (choice < 68) {
        (void)answer_oldest(below(CONSUMERS),
                            below(4) == 0 ? ANSWER_REJECT : ANSWER_ACK);
    } else if (choice < 80) {
        f->at.stamp_ms += below(600);
        fixture_expire(f);
    } else if (choice < 88) {
        operate_randomly();
    } else if (choice < 94) {
        change_surroundings();
    } else if (choice < 96) {
        fixture_forget(f);
    } else if (choice < 97) {
        fixture_check(f);
        fixture_again(f);
    } else {
        check_places();
    }
    while (react_once()) {
    }
}

/* With healthy consumers, everything must come to an end. */
static void wind_down(void)
{
    run.healed = true;
    apply_policy("");
    for (size_t i = 0; i < CONSUMERS; i++) {
        if (consumers[i].conn == 0) {
            join(i, 1, false);
        }
    }
    for (size_t i = 0; i < CONSUMERS; i++) {
        while (answer_oldest(i, ANSWER_ACK)) {
        }
    }
    for (unsigned n = 0; n < 4; n++) {
        pass_ms(1000000);
    }
    check_places();
    cr_assert(the_group()->entry_count == 0 && group_waiting(the_group()) == 0,
              "seed %" PRIu64 ": jobs are left", run.seed);
    (void)request_letters(GROUP, false, 0);
    settle();
    struct backlog_status status = fixture_backlog(f);
    cr_assert(status.lanes == 0 && status.disk_bytes == 0 &&
                  status.disk_messages == 0,
              "seed %" PRIu64 ": the disk is not accounted for", run.seed);
}

Test(side_lanes_random, every_job_is_in_exactly_one_place)
{
    static const char *const heads[] = {"2", "4", "8", "16"};
    const size_t count = sizeof scenarios / sizeof *scenarios;
    const char *seeds = getenv("SEEDS");
    uint64_t last = seeds != NULL ? strtoull(seeds, NULL, 10) : 2 * count;
    for (uint64_t seed = 1; seed <= last; seed++) {
        run = (struct run){.seed = seed, .scenario = &scenarios[seed % count]};
        rand_seed(&run.random, seed);
        side_world_open();
        run.key_count = below(2) == 0 ? 5 : KEYS;
        set_limit("queue_head_max", heads[below(4)]);
        apply_policy("");
        for (size_t i = 0; i < CONSUMERS; i++) {
            consumers[i].answer = answer_randomly;
            join(i, 1, false);
        }
        for (unsigned n = 0; n < STEPS; n++) {
            step();
        }
        wind_down();
        world_close();
    }
    cr_assert(sightings[IN_RETRY_LANE] > 0 && sightings[IN_KEY_LANE] > 0 &&
                  holes > 0,
              "the runs have used side lanes and deleted jobs on disk");
}

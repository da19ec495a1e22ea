/* Random command streams: replicas stay equal, loaded ones too, and what is
 * handed over obeys the rules of a session. */
#include "broker/mqtt/levels.h"
#include "tests/broker/state/bridges/random_bridge.h"
#include "tests/broker/state/random_groups.h"
#include "tests/broker/state/random_steps.h"
#include "tests/broker/state/random_tenants.h"
#include "tests/broker/state/random_world.h"

#include "base/time/calendar.h"
#include "broker/state/model/streams.h"

/* ---- commands */

static bool allow(void *ctx, const struct machine_late *late)
{
    cr_assert(late->client_id.len > 0 && late->message.topic.len > 0);
    return below(3) != 0;
}

static void do_open(void)
{
    static const uint32_t expiries[] = {0, 60, 60, NEVER, NEVER};
    if (w->conn_count == CONNS) {
        return;
    }
    flush();
    uint64_t number = w->conn_count++;
    struct conn *c = &w->conns[number];
    uint64_t node = 1 + below(2);
    uint64_t after = 0; /* the invariants check the mark that this moves */
    (void)machine_subscriptions_seek(w->f->m[0], number % 7 * 5, 4, &after);
    *c = (struct conn){.used = true,
                       .node = node,
                       .incarnation = w->incarnation[node],
                       .client = (unsigned)below(CLIENTS)};
    char name[8];
    (void)snprintf(name, sizeof name, "c%u", c->client);
    struct command o = open_command(
        &(struct open_options){.node = node,
                               .conn = number,
                               .client = name,
                               .expiry_s = expiries[below(5)],
                               .clean = below(8) == 0,
                               .receive_max = 1 + (uint32_t)below(40),
                               .queue_max = below(4) == 0 ? 5 : 0,
                               .will = below(3) == 0 ? "p/w" : NULL,
                               .will_qos = (uint8_t)below(3),
                               .will_delay_s = (uint32_t)below(3) * 20});
    if (w->f->at.level >= 3) {
        o.open.same_user = below(2) == 0;
        o.open.username = below(8) == 0 ? bytes_str("other") : o.open.username;
    }
    if (w->f->at.level >= CHECKED_SESSIONS_LEVEL) {
        o.open.name_checked = o.open.username.len > 0 && below(4) != 0;
        o.open.respects_owner = below(4) != 0;
    }
    struct machine_judge judge = {.allow = allow, .left = 1};
    struct buf list = {0};
    machine_judge_open(w->f->m[0], below(2) == 0 ? &judge : NULL, &o.open,
                       &list);
    put(node, &o);
    flush();
    buf_close(&list);
}

/* The owner tells what it has not sent, or does not. */
static uint64_t leave_unsent(struct known *k)
{
    uint64_t unsent_from = below(k->last + 2);
    if (unsent_from != 0 && unsent_from <= k->got) {
        unsent_from = k->got + 1;
    }
    uint64_t cut = unsent_from == 0 ? k->last : unsent_from - 1;
    k->sent = cut > k->sent ? cut : k->sent;
    for (; k->last > k->sent; k->last--) {
        k->seqs[k->last].handed = false;
    }
    return unsent_from == 0 ? 0 : k->base + unsent_from;
}

static void do_close(struct conn *c)
{
    flush();
    const struct command cmd = {
        .type = COMMAND_CLOSED,
        .closed = {.session = c->session,
                   .conn = number_of(c),
                   .discard_will = below(2) == 0,
                   .expiry_set = below(6) == 0,
                   .expiry_s = 30,
                   .excused = w->f->at.level >= 3 && below(3) == 0,
                   .sent_known = w->f->at.level >= 3 && below(2) == 0,
                   .unsent_from = leave_unsent(known_of(c->session))}};
    c->open = false;
    put(c->node, &cmd);
    flush();
}

static void do_close_some(void)
{
    for (size_t i = 0; i < CONNS; i++) {
        struct conn *c = &w->conns[i];
        if (c->open && c->closing &&
            c->incarnation == w->incarnation[c->node]) {
            do_close(c);
            return;
        }
    }
    struct conn *c = any_open();
    if (c != NULL && below(3) == 0) {
        do_close(c);
    }
}

static const char *const filters[] = {
    "p/#",        "p/a",          "p/+",
    "p/b",        "$share/g/s/#", "$share/h/s/a",
    "$queue/s/+", "$stream/r",    "$share/g/$stream/r/s/a"};

/* A stream's filters come last, and need level 3. */
static struct bytes any_filter(void)
{
    return bytes_str(filters[below(w->f->at.level >= 3 ? 9 : 7)]);
}

static uint64_t any_offset(void)
{
    return below(2) == 0 ? below(2) : (w->f->at.stamp_ms - below(9000)) * 1000;
}

static void do_subscribe(void)
{
    struct conn *c = any_open();
    if (c == NULL) {
        return;
    }
    struct buf list = {0};
    const struct job_options jobs = any_job_options();
    struct command_filter filter = {
        .full = any_filter(),
        .jobs = jobs,
        .qos = (uint8_t)below(3),
        .no_local = below(4) == 0,
        .retain_as_published = below(2) == 0,
        .retain_handling = (uint8_t)below(3),
        .subscription_id = (uint32_t)below(3),
        .offset = w->f->at.level >= 3 ? any_offset() : 0};
    filter.exempt = filter.subscription_id == 2;
    command_filter_put(&list, &filter);
    struct buf names = {0};
    buf_add_blob(&names, any_filter());
    const struct command sub = {.type = COMMAND_SUBSCRIBE,
                                .subscribe = {.session = c->session,
                                              .conn = number_of(c),
                                              .filters = buf_bytes(&list),
                                              .count = 1}};
    const struct command unsub = {.type = COMMAND_UNSUBSCRIBE,
                                  .unsubscribe = {.session = c->session,
                                                  .conn = number_of(c),
                                                  .filters = buf_bytes(&names),
                                                  .count = 1}};
    put(c->node, below(4) == 0 ? &unsub : &sub);
    buf_close(&list);
    buf_close(&names);
}

static void do_publish(void)
{
    static const char *const topics[] = {"p/a", "p/b", "p/w", "s/a", "s/b"};
    static const char *const listeners[] = {"", "tcp:default", "ssl:8883"};
    static const char *const names[8] = {"a", "b", "c"}; /* others: none */
    const struct conn *c = any_open();
    bool two = c != NULL && below(3) == 0;
    struct command cmd = {
        .type = COMMAND_PUBLISH,
        .publish = {.session = c == NULL ? 0 : c->session,
                    .conn = c == NULL ? 0 : number_of(c),
                    .packet_id = two ? (uint16_t)(1 + below(20)) : 0,
                    .delayed = below(6) == 0,
                    .delay = below(20000),
                    .delayed_id = bytes_str(names[below(8)]),
                    .every_s = (uint32_t)(below(4) == 0 ? below(20) : 0),
                    .times = (uint32_t)(1 + below(4)),
                    .until_ms =
                        below(8) == 0 ? w->f->at.stamp_ms + below(30000) : 0,
                    .expiry_from_publish = below(2) == 0,
                    .expiry_s = below(3) == 0 ? (uint32_t)below(60) : NEVER,
                    .client_id = bytes_str("p"),
                    .listener = bytes_str(listeners[below(3)]),
                    .message = {.topic = bytes_str(topics[below(5)]),
                                .payload = below(5) == 0 ? bytes_str("")
                                                         : bytes_str("x"),
                                .qos = two ? 2 : (uint8_t)below(3),
                                .retain = below(4) == 0}}};
    if (w->f->at.level >= 3 && cmd.publish.message.qos > 0 && below(3) == 0) {
        make_step(&cmd);
    } else if (w->f->at.level >= 4 && cmd.publish.delayed && below(8) == 0) {
        static const char *const addresses[] = {
            "$queue/s/a", "$delayed/5/$queue/s/a", "$delayed/1.5;id=a/s/a"};
        cmd.publish.address = bytes_str(addresses[below(3)]);
        if (w->f->at.level >= REFUSED_MESSAGES_LEVEL && below(4) != 0) {
            cmd.publish.username = bytes_str(names[below(8)]);
            cmd.publish.refusal = (struct command_refusal){
                .reason = (uint8_t)(LETTER_NOT_AUTHORIZED + below(6)),
                .is_final = below(2) == 0,
                .peer = bytes_str("::1")};
        }
    } else if (w->f->at.level >= REQUEST_LEVEL && below(4) == 0) {
        cmd.publish.deadline_ms = w->f->at.stamp_ms - 1000 + below(6000);
    }
    cmd.publish.is_job = w->f->at.level >= BROKER_JOBS_LEVEL &&
                         cmd.publish.message.qos == 0 && below(2) == 0;
    put(c == NULL ? 1 : c->node, &cmd);
}

static void ack_one(struct conn *c, struct known *k, uint64_t seq)
{
    bool done = k->seqs[seq].qos == 1 || k->seqs[seq].received || below(8) == 0;
    struct buf list = {0};
    const struct command_ack_range range = {.session = c->session,
                                            .first = k->base + seq,
                                            .count = 1,
                                            .kind = !done ? COMMAND_ACK_RECEIVED
                                                    : below(8) == 0
                                                        ? COMMAND_ACK_REFUSED
                                                        : COMMAND_ACK_DONE};
    command_ack_put(&list, &range);
    const struct command cmd = {
        .type = COMMAND_ACK, .ack = {.ranges = buf_bytes(&list), .count = 1}};
    if (done) {
        k->seqs[seq].handed = false;
    } else {
        k->got = seq > k->got ? seq : k->got;
    }
    put(c->node, &cmd);
    flush();
    buf_close(&list);
}

static void do_ack(void)
{
    flush();
    struct conn *c = any_open();
    if (c == NULL) {
        return;
    }
    struct known *k = known_of(c->session);
    for (uint64_t seq = 1; seq <= k->last; seq++) {
        if (k->seqs[seq].handed && below(2) == 0) {
            ack_one(c, k, seq);
        }
    }
}

static void do_ack_group(void)
{
    if (w->shared_count == 0) {
        return;
    }
    flush();
    size_t at = below(w->shared_count < 256 ? w->shared_count : 256);
    const struct group_entry *e =
        groups_entry(machine_groups(w->f->m[0]), w->shared[at].entry);
    bool refused = e != NULL && e->member != NULL && below(4) == 0 &&
                   !(e->member->durable && e->handed > 0);
    struct buf list = {0};
    const struct command_ack_range range = {
        .session = w->shared[at].group,
        .first = w->shared[at].entry,
        .count = refused ? e->member->session : 1,
        .kind = refused ? COMMAND_ACK_GROUP_REFUSED : COMMAND_ACK_GROUP};
    command_ack_put(&list, &range);
    const struct command cmd = {
        .type = COMMAND_ACK, .ack = {.ranges = buf_bytes(&list), .count = 1}};
    put(w->shared[at].node, &cmd);
    buf_close(&list);
}

/* About a recent assignment, so it may be stale, repeated or out of order. */
static void do_report(void)
{
    if (w->job_count == 0) {
        return;
    }
    size_t recent = w->job_count < JOBS_KNOWN ? w->job_count : JOBS_KNOWN;
    const struct effect *job = &w->jobs[below(recent)];
    struct buf list = {0};
    uint32_t count = 1 + (uint32_t)below(3);
    for (uint32_t i = 0; i < count; i++) {
        const struct command_report report = {
            .kind = (enum report_kind)below(REPORT_EXTENDED + 1),
            .failure = {(enum job_action)below(JOB_RELEASE + 1),
                        (uint32_t)below(4) * 700, bytes_of("why", below(4))},
            .session = job->session,
            .conn = job->conn,
            .member = below(10) == 0 ? 0 : job->member,
            .number = job->number,
            .job = job->job,
            .epoch = job->epoch,
            .serial = w->job_count + below(4),
            .window = (uint32_t)below(4),
            .limit = (uint32_t)below(6),
            .allowance = (uint32_t)below(12),
            .stalled = below(4) == 0,
            .excused = below(2) == 0};
        command_report_put(&list, &report);
    }
    put(job->node, &(struct command){.type = COMMAND_ACK,
                                     .ack = {buf_bytes(&list), count}});
    buf_close(&list);
}

/* Mostly small steps of the calendar; seldom one that is held. */
static void do_clock(void)
{
    int64_t step_ms = below(4) == 0 ? 2 * CALENDAR_JUMP_MAX_MS
                                    : (int64_t)below(20000) - 10000;
    put(1, &(struct command){
               .type = COMMAND_CLOCK,
               .clock = {.action = (enum clock_action)below(CLOCK_ACTIONS),
                         .skew_ms = step_ms,
                         .outage_at_ms = below(2) * w->f->at.stamp_ms}});
}

/* Moves a reader; or else defines the stream, and seldom deletes it. */
static void do_stream(void)
{
    const struct stream_record record = {
        bytes_str("s/#"), 1000 + below(30000), 1024 + below(2000), {0}};
    struct buf encoded = {0};
    struct command c = {.type = COMMAND_SEEK,
                        .seek = {bytes_str(filters[8]), any_offset()}};
    if (below(2) == 0) {
        stream_propose_record(&encoded, bytes_str("r"),
                              below(10) == 0 ? NULL : &record);
        struct reader r = reader_of(buf_bytes(&encoded));
        cr_assert_eq(command_next(&r, &c), 1);
    }
    put(1 + below(2), &c);
    buf_close(&encoded);
}

static void do_kick(void)
{
    char name[8];
    (void)snprintf(name, sizeof name, "c%u", (unsigned)below(CLIENTS));
    const struct command cmd = {
        .type = COMMAND_KICK,
        .kick = {.client_id = bytes_str(name), .session = below(2) == 0}};
    put(1 + below(2), &cmd);
    if (w->f->at.level >= 3 && below(4) == 0) {
        const struct command revoke = {
            .type = COMMAND_REVOKE,
            .revoke.setting = bytes_str(below(3) == 0 ? "account" : ""),
            .revoke.purges =
                w->f->at.level >= LOGIN_PURGE_LEVEL && below(2) == 0};
        put(1 + below(2), &revoke);
    }
}

static void do_import(void)
{
    char name[8];
    struct buf record = {0};
    (void)snprintf(name, sizeof name, "c%u", (unsigned)below(CLIENTS));
    import_sample(&record, (unsigned)below(16), bytes_str(name),
                  bytes_str(filters[below(4)]));
    put(1 + below(2), &(struct command){.type = COMMAND_IMPORT,
                                        .import = buf_bytes(&record)});
    buf_close(&record);
}

static void do_release(void)
{
    const struct conn *c = any_open();
    if (c == NULL) {
        return;
    }
    const struct command cmd = {
        .type = COMMAND_RELEASE,
        .release = {.session = c->session,
                    .conn = number_of(c),
                    .packet_id = (uint16_t)(1 + below(20))}};
    put(c->node, &cmd);
}

static void do_interest(void)
{
    struct buf list = {0};
    buf_add_u8(&list, (uint8_t)below(2));
    buf_add_blob(&list, bytes_str(filters[below(4)]));
    const struct command cmd = {
        .type = COMMAND_INTEREST,
        .interest = {.changes = buf_bytes(&list), .count = 1}};
    put(1 + below(2), &cmd);
    buf_close(&list);
}

/* As a leader that asks, sometimes one whose questions are old. */
static void do_asking_leader(void)
{
    struct machine_judge judge = {.allow = allow, .left = (uint32_t)below(6)};
    struct buf batch = {0};
    uint64_t now = w->f->at.stamp_ms;
    flush();
    bool some =
        below(2) == 0
            ? machine_propose_fire(w->f->m[0], now, 1 + (uint32_t)below(5),
                                   &judge, &batch)
            : machine_propose_expire(w->f->m[0], now, 1 + (uint32_t)below(3),
                                     &judge, &batch);
    some |= machine_work(w->f->m[0], &judge, &batch);
    if (below(3) == 0) {
        do_publish();
        do_close_some();
        flush();
        w->f->at.stamp_ms += below(5000);
    }
    uint64_t node = w->incarnation[1] != 0 ? 1 : 2;
    if (some && w->incarnation[node] != 0) {
        w->f->at.incarnation = w->incarnation[node];
        (void)fixture_batch(w->f, node, buf_bytes(&batch));
        check_effects();
    }
    buf_close(&batch);
}

/* A round of either node; other commands may be applied before its own. */
static void do_backlog_round(void)
{
    struct buf batch = {0};
    flush();
    (void)fixture_round(w->f, below(2), &batch);
    if (below(3) == 0) {
        do_publish();
        do_close_some();
    }
    flush();
    w->f->at.index++;
    if (batch.len > 0) {
        (void)fixture_batch(w->f, 1, buf_bytes(&batch));
        check_effects();
    }
    buf_close(&batch);
}

static void do_leader(void)
{
    struct command c = {0};
    switch (below(7)) {
    case 0:
        c = (struct command){.type = COMMAND_FIRE,
                             .fire = {.until_ms = w->f->at.stamp_ms,
                                      .max = 1 + (uint32_t)below(5)}};
        break;
    case 1:
        c = (struct command){.type = COMMAND_EXPIRE,
                             .expire = {.max = 1 + (uint32_t)below(3)}};
        break;
    case 2:
        c = (struct command){.type = COMMAND_REPLAY,
                             .replay_max = (uint32_t)below(4)};
        break;
    case 3:
        c = (struct command){.type = COMMAND_SETTLE,
                             .settle = {.node = 1 + below(2),
                                        .incarnation = w->next_incarnation,
                                        .max = 1 + (uint32_t)below(3)}};
        break;
    case 4:
    case 5:
        do_asking_leader();
        return;
    default:
        flush();
        w->f->at.stamp_ms += below(5000);
        return;
    }
    put(1 + below(2), &c);
}

static void lose_connections(uint64_t node)
{
    for (size_t i = 0; i < CONNS; i++) {
        const struct conn *c = &w->conns[i];
        if (c->open && c->node == node &&
            c->incarnation == w->incarnation[node]) {
            struct known *k = known_of(c->session);
            k->sent = k->last;
        }
    }
}

static void do_node(void)
{
    flush();
    uint64_t node = 1 + below(2);
    if (w->incarnation[node] == 0) {
        w->incarnation[node] = ++w->next_incarnation;
        fixture_up(w->f, node, w->incarnation[node]);
    } else if (below(4) == 0) {
        fixture_down(w->f, node, w->incarnation[node]);
        lose_connections(node);
        w->incarnation[node] = 0;
    }
}

static void step(void)
{
    if (w->f->at.level >= 2 && below(4) == 0) {
        do_backlog_round();
    }
    if (w->f->at.level >= 2 && below(10) == 0) {
        do_import();
    }
    if (w->f->at.level >= 3 && below(4) == 0) {
        do_report();
    }
    if (w->f->at.level >= 3 && below(30) == 0) {
        do_stream();
    }
    if (w->f->at.level >= CLOCK_LEVEL && below(50) == 0) {
        do_clock();
    }
    if (w->f->at.level >= STATE_FORMAT_10_LEVEL && below(8) == 0) {
        random_progress();
    }
    random_bridge(filters);
    random_group_life();
    uint64_t what = below(100);
    if (what < 8) {
        do_open();
    } else if (what < 16) {
        do_close_some();
    } else if (what < 28) {
        do_subscribe();
    } else if (what < 62) {
        do_publish();
    } else if (what < 64) {
        random_operator();
    } else if (what < 65) {
        do_kick();
    } else if (what < 80) {
        do_ack();
    } else if (what < 84) {
        do_ack_group();
    } else if (what < 88) {
        do_release();
    } else if (what < 91) {
        do_interest();
    } else if (what < 96) {
        do_leader();
    } else if (what < 97) {
        random_setting();
    } else {
        do_node();
    }
}

static void begin(uint64_t seed)
{
    w = mem_zalloc(1, sizeof *w);
    w->f = fixture_open();
    rand_seed(&w->rand, seed);
    w->incarnation[1] = 1;
    w->incarnation[2] = 1;
    w->next_incarnation = 1;
    w->conn_count = 1;
    if (seed >= LEVEL_2_SEED) {
        fixture_level_2(w->f, seed % 2 == 0 ? "2" : "");
        (void)fixture_setting(w->f, "queue_memory_max",
                              seed % 3 == 0 ? "" : "4000");
    }
    if (seed >= LEVEL_3_SEED) {
        (void)fixture_setting(w->f, "dedup_window", "10");
        (void)fixture_setting(w->f, "dedup_max", seed % 2 == 0 ? "" : "12");
    }
}

static void end(void)
{
    flush();
    fixture_close(w->f);
    buf_close(&w->batch);
    mem_free(w);
}

/* Everybody is cut off, everything runs out: nothing may be left. */
static void wind_down(void)
{
    flush();
    struct fixture *f = w->f;
    for (uint64_t node = 1; node <= 2; node++) {
        if (w->incarnation[node] != 0) {
            fixture_down(f, node, w->incarnation[node]);
        }
        fixture_up(f, node, 1000);
    }
    f->at.incarnation = 1000;
    (void)fixture_work(f);
    for (unsigned client = 0; client < CLIENTS; client++) {
        char name[8];
        (void)snprintf(name, sizeof name, "c%u", client);
        uint64_t s =
            OPEN(f, .node = 1, .conn = 1, .client = name, .clean = true);
        (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    }
    end_incoming(f);
    f->at.stamp_ms += 100000000;
    (void)fixture_setting(f, "queue_disk_max", "");
    (void)fixture_setting(f, FULL_DISKS_SETTING, "");
    unsigned rounds = 0;
    while (delayed_holds_count(delayed_holds(machine_delayed(f->m[0]))) > 0) {
        struct buf fire = {0};
        f->at.stamp_ms += 1000;
        if (machine_propose_fire(f->m[0], f->at.stamp_ms, 1, NULL, &fire)) {
            (void)fixture_batch(f, 1, buf_bytes(&fire));
        }
        buf_close(&fire);
        cr_assert_lt(++rounds, 1000, "all held messages fire");
    }
    while (machine_next_fire(f->m[0]) != UINT64_MAX) {
        f->at.stamp_ms += 1000;
        fixture_fire(f, f->at.stamp_ms);
    }
    static const char *const topics[] = {"p/a", "p/b", "p/w", "s/a", "s/b"};
    for (size_t i = 0; i < 5; i++) {
        (void)PUBLISH(f, .topic = topics[i], .payload = "", .retain = true);
    }
    (void)fixture_work(f);
    static const char *const names[] = {"shared_group", "shared_group/g",
                                        "shared_group/h/s/a",
                                        "shared_group/$queue/s/+"};
    for (size_t i = 0; i < 4; i++) {
        (void)fixture_setting(f, names[i], "");
    }
    if (f->at.level >= 4) {
        fixture_expire(f); /* groups stop lingering */
    }
    (void)fixture_setting(f, STREAM_SETTING "r", "");
    (void)fixture_refill(f);
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.sessions, 0);
    cr_assert_eq(counts.queued, 0);
    expect_only_awaited_groups(f->m[0]);
    cr_assert_eq(counts.subscriptions, 0);
    cr_assert_eq(counts.routes, 0);
    for (unsigned n = 0; fixture_backlog(f).dedup_keys > 0; n++) {
        cr_assert_lt(n, 100, "all keys expire");
        fixture_expire(f);
    }
}

/* `again`: how often another machine is loaded, that goes on beside; 0: never.
 */
static void run(uint64_t seed, size_t steps, size_t again)
{
    uint64_t frozen = 0;
    begin(seed);
    for (size_t i = 0; i < steps; i++) {
        if (seed >= LEVEL_10_SEED && i == 900) {
            flush();
            give_groups_to_a_tenant(w->f);
            w->f->at.level = SHARED_QUEUES_LEVEL;
        }
        if (w->f->at.level >= 4 && i % 200 == 0) {
            flush();
            (void)fixture_setting(w->f, "durable_queues",
                                  below(4) == 0 ? "false" : "true");
            vary_tenants(w->f, seed + i / 200);
        }
        if (seed >= FULL_DISK_SEED && i % 100 == 0) {
            set_disk_full(below(3) != 0);
        }
        step();
        if (again != 0 && i % again == 0) {
            flush();
            fixture_again(w->f);
        }
        if (i % 50 == 24) {
            flush();
            fixture_freeze(w->f, 1);
            frozen = machine_hash(w->f->m[1]);
        }
        if (i % 50 == 49) {
            flush();
            fixture_forget_frozen(w->f, frozen);
        }
        if (i % 500 == 499) {
            flush();
            fixture_check(w->f);
        }
    }
    cr_assert_gt(w->delivered, 50u, "the stream is about something");
    wind_down();
    end();
}

Test(random, streams_leave_replicas_and_loaded_states_equal)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        run(seed, 2500, 0);
    }
}

static void run_again(uint64_t seed)
{
    if (getenv("SEEDS") != NULL) {
        (void)fprintf(stderr, "seed %llu\n", (unsigned long long)seed);
    }
    run(seed, 2500, 10 + seed % 50);
}

Test(random, a_loaded_machine_goes_on_as_the_one_that_lived)
{
    /* The last ones have found something. */
    static const uint64_t seeds[] = {1, 2, 3, 4, 5, 6, 222, 245, 381};
    for (size_t i = 0; i < sizeof seeds / sizeof seeds[0]; i++) {
        run_again(seeds[i]);
    }
}

Test(random, level_2_streams_leave_replicas_and_loaded_states_equal)
{
    for (uint64_t seed = 0; seed < 12; seed++) {
        run_again(LEVEL_2_SEED + seed);
    }
}

Test(random, level_3_and_4_streams_leave_replicas_and_loaded_states_equal)
{
    for (uint64_t seed = 0; seed < 6; seed++) {
        run_again(LEVEL_3_SEED + seed);
        run_again(LEVEL_4_SEED + seed);
    }
}

Test(random, streams_on_a_full_disk_leave_replicas_and_loaded_states_equal)
{
    for (uint64_t seed = 0; seed < 4; seed++) {
        run_again(FULL_DISK_SEED + seed);
    }
}

Test(random, progress_is_published_only_while_its_job_is_unfinished)
{
    for (uint64_t seed = 0; seed < 3; seed++) {
        run_again(LEVEL_9_SEED + seed);
    }
    cr_assert(progress.accepted > 0 && progress.too_late > 0 &&
              progress.not_delivered > 0);
}

Test(random, an_upgrade_to_level_10_leaves_replicas_and_loaded_states_equal)
{
    for (uint64_t seed = 0; seed < 3; seed++) {
        run_again(LEVEL_10_SEED + seed);
    }
    run_again(LEVEL_10_SEED + 24); /* a purge left the main lane asleep */
    cr_assert(bounded_drains.by_limit > 0 && bounded_drains.by_id > 0);
}

/* The seed can be given, to search longer or to repeat. */
Test(random, a_stream_of_the_given_seed)
{
    const char *text = getenv("SEED");
    uint64_t seed = text == NULL ? 4711 : strtoull(text, NULL, 10);
    const char *count = getenv("SEEDS");
    uint64_t seeds = count == NULL ? 1 : strtoull(count, NULL, 10);
    for (uint64_t i = 0; i < seeds; i++) {
        run_again(seed + i);
    }
}

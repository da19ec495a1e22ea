/* Random damage to a checkpoint, and gaps in the log after it: every queue gets
 * its messages intact and in order, except for those in the report. */
#include "tests/broker/state/backlog_fixture.h"

#include "base/rand.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/store/lane_repair.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/streams.h"
#include "broker/state/salvage/salvage.h"
#include "broker/state/timeouts/timeout_names.h"
#include "tests/storage/scratch.h"

#define SESSIONS     10u /* enough for a fan-out */
#define STEPS        60u /* before the checkpoint, and again after it */
#define MESSAGES_MAX (2 * STEPS)
#define DAMAGED_MAX  3u
#define PAYLOAD_SIZE 400u
#define READER       "$share/r/$stream/s"

static struct fixture *f;
static struct rand generator;

static struct world {
    uint64_t sessions[SESSIONS];
    char payloads[MESSAGES_MAX][PAYLOAD_SIZE];
    unsigned published;
    /* Session 0 is online. Its sequence numbers are those of the messages. */
    unsigned delivered, acknowledged;
    struct logged {
        struct machine_at at;
        struct buf batch;
    } log[STEPS];
    size_t log_count;
    bool records;
    struct machine_at checkpoint;
} w;

static unsigned below(size_t n)
{
    return (unsigned)rand_below(&generator, n);
}

static uint64_t open_session(unsigned number)
{
    char name[] = {(char)('a' + number), '\0'};
    return OPEN(f, .node = 1, .conn = number + 1, .client = name,
                .expiry_s = 100);
}

static void encode_publish(struct buf *out)
{
    static const int sizes[] = {3, 30, PAYLOAD_SIZE - 1};
    char *payload = w.payloads[w.published];
    int size = sizes[below(3)];
    (void)snprintf(payload, PAYLOAD_SIZE, "%-*u", size, w.published++);
    command_encode(
        out,
        &(struct command){.type = COMMAND_PUBLISH,
                          .publish = {.expiry_s = NEVER,
                                      .message = {.topic = bytes_str("t"),
                                                  .payload = bytes_str(payload),
                                                  .qos = 1}}});
}

static void encode_ack(struct buf *out)
{
    struct buf list = {0};
    command_ack_put(&list,
                    &(struct command_ack_range){.session = w.sessions[0],
                                                .first = ++w.acknowledged,
                                                .count = 1,
                                                .kind = COMMAND_ACK_DONE});
    command_encode(out, &(struct command){
                            .type = COMMAND_ACK,
                            .ack = {.ranges = buf_bytes(&list), .count = 1}});
    buf_close(&list);
}

static void step(void)
{
    struct buf batch = {0};
    unsigned choice = below(10);
    if (choice < 2 && w.acknowledged < w.delivered) {
        encode_ack(&batch);
    } else if (choice < 4) {
        (void)fixture_round(f, 1, &batch);
    } else if (choice < 7) {
        command_encode(&batch, &(struct command){.type = COMMAND_FANOUT,
                                                 .fanout_max = below(40) + 1});
    }
    if (batch.len == 0) {
        encode_publish(&batch);
    }
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    w.delivered += (unsigned)effects_of(f, EFFECT_DELIVER);
    if (w.records) {
        w.log[w.log_count++] = (struct logged){f->at, batch};
    } else {
        buf_close(&batch);
    }
}

static void set_stream(const struct stream_record *record)
{
    struct buf batch = {0};
    stream_propose_record(&batch, bytes_str("s"), record);
    cr_assert_not(fixture_batch(f, 1, buf_bytes(&batch)).ignored);
    buf_close(&batch);
    (void)fixture_setting(f, "shared_group/r/$stream/s",
                          record != NULL ? "declared=true" : "");
}

static void live(void)
{
    f->at.level = 3;
    (void)fixture_setting(f, "queue_head_max", "4");
    set_stream(&(struct stream_record){bytes_str("t"), 1000000, 1U << 20, {0}});
    for (unsigned i = 0; i < SESSIONS; i++) {
        w.sessions[i] = open_session(i);
        (void)SUBSCRIBE(f, .node = 1, .conn = i + 1, .session = w.sessions[i],
                        .filter = "t", .qos = 1);
        if (i > 0) {
            (void)CLOSE(f, .node = 1, .conn = i + 1, .session = w.sessions[i]);
        }
    }
    for (size_t i = below(2) == 0 ? 0 : 2; i < 2; i++) {
        fanouts_credit_charge(f->m[i]->fanouts, f->at.stamp_ms, 0,
                              FANOUT_CREDIT_MAX);
    }
    for (unsigned i = 0; i < 2 * STEPS; i++) {
        if (i == STEPS) {
            fixture_forget(f);
            w.records = true;
            w.checkpoint = f->at;
        }
        step();
    }
}

/* ---- damage */

static struct poke poke_table(enum row_table table)
{
    char name[8];
    (void)snprintf(name, sizeof name, "t%02u", (unsigned)table);
    return poke_begin(f->dirs[1], name, MDB_INTEGERKEY);
}

/* Flips one or two bits in a random row of the table, if it has any. */
static void damage_row(enum row_table table)
{
    struct poke p = poke_table(table);
    MDB_stat stat;
    MDB_cursor *cursor = NULL;
    cr_assert(mdb_stat(p.txn, p.db, &stat) == 0 &&
              mdb_cursor_open(p.txn, p.db, &cursor) == 0);
    if (stat.ms_entries > 0) {
        MDB_val key = {0};
        MDB_val value = {0};
        size_t skipped = below(stat.ms_entries);
        do {
            cr_assert_eq(mdb_cursor_get(cursor, &key, &value, MDB_NEXT), 0);
        } while (skipped-- > 0);
        uint64_t number = 0;
        memcpy(&number, key.mv_data, sizeof number);
        for (unsigned n = below(2) + 1; n > 0; n--) {
            (void)poke_flip(&p, &number, sizeof number,
                            below(value.mv_size * 8));
        }
    }
    poke_end(&p);
}

static void damage_randomly(void)
{
    static const enum row_table tables[] = {ROW_BODY, ROW_BODY, ROW_RECORD,
                                            ROW_SHELF, ROW_SHELF_REFS};
    for (unsigned n = below(DAMAGED_MAX + 1); n > 0; n--) {
        damage_row(tables[below(sizeof tables / sizeof *tables)]);
    }
}

static struct tables *damaged_tables(void (*damage)(void))
{
    tables_close(f->tables[1]);
    damage();
    struct env_options options = scratch_options("unused", "state");
    options.path = f->dirs[1];
    options.version = TABLE_FORMAT_WIDE;
    struct tables *damaged = NULL;
    cr_assert_eq(tables_open(&damaged, &options, error_line), 0);
    return damaged;
}

/* Replaces the fixture's state. `gap` is the log entry that is lost. */
static struct salvage *run_salvage(void (*damage)(void), size_t gap)
{
    struct salvage *s = salvage_create();
    struct tables *from = damaged_tables(damage);
    char directory[sizeof f->dirs[1]] = "/tmp/salvage-XXXXXX";
    f->tables[1] = fixture_tables(directory);
    cr_assert_eq(salvage_load(s, from, f->tables[1], error_line), 0, "%s",
                 error_line);
    salvage_resume(s, &w.checkpoint);
    for (size_t i = 0; i < w.log_count; i++) {
        if (i == gap) {
            salvage_gap(s);
        } else {
            salvage_apply(s, &w.log[i].at, buf_bytes(&w.log[i].batch));
        }
        buf_close(&w.log[i].batch);
    }
    cr_assert_eq(salvage_finish(s, &f->at, bytes_str("position"), error_line),
                 0, "%s", error_line);
    tables_close(from);
    fixture_remove(f->dirs[1]);
    memcpy(f->dirs[1], directory, sizeof directory);
    for (size_t i = 0; i < 2; i++) {
        machine_destroy(f->m[i]);
        f->m[i] = fixture_machine(f, i);
        fixture_load(f->m[i], f->tables[1]);
    }
    return s;
}

/* ---- the check */

/* Takes all messages of the session. Returns how many are missing from `first`
 * on, and sets *repeats if it gets an earlier one. */
static unsigned count_missing(unsigned number, unsigned first, bool *repeats)
{
    static uint64_t seqs[MESSAGES_MAX];
    unsigned missing = w.published - first;
    size_t count = 0;
    size_t acknowledged = 0;
    unsigned next = 0;
    (void)open_session(number);
    for (bool busy = true; busy;) {
        for (size_t i = 0; i < effects_of(f, EFFECT_DELIVER); i++) {
            const struct effect *e = effect_at(f, EFFECT_DELIVER, i);
            unsigned n = (unsigned)strtoul(e->payload, NULL, 10);
            cr_assert(n >= next && n < w.published &&
                      strcmp(e->topic, "t") == 0);
            cr_assert_eq(strncmp(e->payload, w.payloads[n], 63), 0);
            next = n + 1;
            missing -= n >= first;
            *repeats |= n < first;
            seqs[count++] = e->seq;
        }
        if (acknowledged < count) {
            (void)fixture_ack(f, 1, COMMAND_ACK_DONE, w.sessions[number],
                              seqs[acknowledged++], 1);
        } else {
            busy = fixture_refill_once(f);
        }
    }
    return missing;
}

static uint64_t reported(const struct salvage_report *report,
                         enum salvage_place place, unsigned session)
{
    uint64_t count = 0;
    for (size_t i = 0; i < report->loss_count; i++) {
        const struct salvage_loss *loss = &report->losses[i];
        if (loss->place == place &&
            (place != SALVAGE_SESSION || loss->name.data[0] == 'a' + session)) {
            count += loss->count;
        }
    }
    return count;
}

/* The reader outlives its stream, so from level 4 on its `waiting` jobs become
 * dead letters. Deletes those too. */
static void delete_stream_and_reader(unsigned waiting)
{
    set_stream(NULL);
    (void)fixture_refill(f);
    const struct lane *letters = lanes_find(f->m[0]->lanes, bytes_str(READER));
    cr_assert_eq(letters != NULL ? letters->count : 0,
                 f->at.level >= STREAM_GAPS_LEVEL ? waiting : 0);
    const struct command delete_all = {
        .type = COMMAND_LETTERS, .letters = {bytes_str(READER), .all = true}};
    (void)fixture_apply(f, 1, &delete_all);
    (void)fixture_refill(f);
}

/* A reader gets what is left of the stream, in order. Then both are deleted. */
static void check_stream(const struct salvage_report *report, bool has_gap)
{
    const struct group *g = groups_named(f->m[0]->groups, bytes_str(READER));
    unsigned next = 0;
    unsigned missing = w.published;
    uint64_t skipped = g->stream.at.skipped;
    struct stream_info stream;
    f->at.level = 3 + below(2);
    (void)fixture_setting(f, "queue_head_max", "");
    (void)fixture_apply(f, 1,
                        &(struct command){.type = COMMAND_SEEK,
                                          .seek = {bytes_str(READER), 2}});
    /* With this, a group without members fills its whole head. */
    (void)fixture_setting(f, "shared_group/r", "max_age_s=100000");
    (void)fixture_refill(f);
    for (size_t i = 0; i < g->waiting.count; i++, missing--) {
        const struct group_entry *e = ordered_nth(&g->waiting, i);
        struct bytes payload = message_payload(e->body->message);
        char text[64];
        effect_text(text, payload);
        unsigned n = (unsigned)strtoul(text, NULL, 10);
        cr_assert(n >= next && n < w.published &&
                  bytes_equal_str(payload, w.payloads[n]));
        next = n + 1;
    }
    cr_assert_leq(missing, reported(report, SALVAGE_GROUP, 0) +
                               reported(report, SALVAGE_FANOUT, 0) + has_gap);
    cr_assert(stream_find(f->m[0], bytes_str("s"), &stream));
    uint64_t holes = stream.next - stream.first - stream.messages;
    cr_assert_eq(g->stream.at.skipped - skipped,
                 f->at.level >= STREAM_GAPS_LEVEL ? holes : 0);
    delete_stream_and_reader(w.published - missing);
}

static void check(const struct salvage_report *report, bool has_gap)
{
    (void)CLOSE(f, .node = 1, .conn = 1, .session = w.sessions[0]);
    while (fixture_backlog(f).fanouts > 0) {
        (void)fixture_apply(
            f, 1, &(struct command){.type = COMMAND_FANOUT, .fanout_max = 100});
    }
    for (unsigned i = 0; i < SESSIONS; i++) {
        bool repeats = false;
        unsigned missing =
            count_missing(i, i == 0 ? w.acknowledged : 0, &repeats);
        uint64_t own = reported(report, SALVAGE_SESSION, i);
        uint64_t pending = reported(report, SALVAGE_FANOUT, i);
        cr_assert_leq(missing, own + pending + has_gap);
        cr_assert_leq(missing, report->damaged_rows + has_gap);
        cr_assert_leq(own, report->damaged_rows);
        cr_assert(!repeats || report->skipped_commands > 0 || has_gap);
    }
    check_stream(report, has_gap);
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    const struct backlog_status backlog = fixture_backlog(f);
    cr_assert(counts.bodies == 0 && counts.queued == 0);
    cr_assert(backlog.lanes == 0 && backlog.disk_bytes == 0);
}

Test(salvage, only_the_reported_messages_are_lost)
{
    const char *seeds = getenv("SEEDS");
    uint64_t last = seeds != NULL ? strtoull(seeds, NULL, 10) : 60;
    uint64_t losses = 0;
    scratch_make();
    for (uint64_t seed = 1; seed <= last; seed++) {
        rand_seed(&generator, seed);
        w = (struct world){0};
        f = fixture_open();
        live();
        size_t gap = below((size_t)4 * STEPS);
        struct salvage *s = run_salvage(damage_randomly, gap);
        check(salvage_report(s), gap < STEPS);
        losses += salvage_report(s)->loss_count;
        salvage_destroy(s);
        fixture_close(f);
    }
    scratch_remove();
    cr_assert_gt(losses, last, "the damage has hit something");
}

/* ---- rows to which others refer */

static void damage_structure(void)
{
    static const enum row_table tables[] = {ROW_SESSION, ROW_GROUP, ROW_SETTING,
                                            ROW_LANE};
    for (unsigned n = below(6) + 1; n > 0; n--) {
        damage_row(tables[below(sizeof tables / sizeof *tables)]);
    }
}

static uint64_t messages_of_sessions(void)
{
    uint64_t count = 0;
    while (fixture_backlog(f).fanouts > 0) {
        (void)fixture_apply(
            f, 1, &(struct command){.type = COMMAND_FANOUT, .fanout_max = 100});
    }
    LIST_FOREACH_LINK (it, &f->m[0]->sessions.all) {
        const struct queue *q =
            &container_of(it, struct session, all)->durable->queue;
        count += q->waiting + q->inflight;
        count += q->lane != NULL ? q->lane->count : 0;
    }
    return count;
}

Test(salvage, messages_outlive_their_sessions_and_lanes)
{
    const char *seeds = getenv("SEEDS");
    uint64_t last = seeds != NULL ? strtoull(seeds, NULL, 10) : 40;
    uint64_t all_moved = 0;
    scratch_make();
    for (uint64_t seed = 1; seed <= last; seed++) {
        rand_seed(&generator, seed);
        w = (struct world){0};
        f = fixture_open();
        live();
        struct salvage *s = run_salvage(damage_structure, SIZE_MAX);
        const struct salvage_report *report = salvage_report(s);
        uint64_t moved = reported(report, SALVAGE_MOVED_TO_GROUP, 0);
        uint64_t lost = 0;
        for (unsigned i = 0; i < SESSIONS; i++) {
            lost += reported(report, SALVAGE_SESSION, i);
        }
        cr_assert_geq(messages_of_sessions() + moved + lost,
                      SESSIONS * w.published - w.acknowledged, "seed %u",
                      (unsigned)seed);
        (void)fixture_refill(f);
        all_moved += moved;
        salvage_destroy(s);
        fixture_close(f);
    }
    scratch_remove();
    cr_assert_gt(all_moved, 0, "the damage has hit something");
}

/* ---- the history, whose readers get a topic that follows from the payload */

#define HISTORY       "$stream/avocet.history"
#define TIMERS_READER "a/" HISTORY "/" HISTORY "/timer/#"
#define ALL_READER    "b/" HISTORY

static void record_timer(const char *name)
{
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = {.delayed = true,
                                          .delayed_id = bytes_str(name),
                                          .delay = 1000000,
                                          .expiry_s = NEVER,
                                          .username = bytes_str("ann"),
                                          .client_id = bytes_str("c"),
                                          .message = {.topic = bytes_str("t"),
                                                      .payload = bytes_str("x"),
                                                      .qos = 1}}};
    cr_assert_eq(fixture_apply(f, 1, &c).reason, 0);
}

static void replay_history(const char *setting, const char *reader)
{
    const struct command c = {.type = COMMAND_SEEK,
                              .seek = {bytes_str(reader), STREAM_EARLIEST}};
    (void)fixture_setting(f, setting, "declared=true max_age_s=100000");
    cr_assert_not(fixture_apply(f, 1, &c).ignored);
}

/* Another record arrives while the readers' copies are being committed. */
static void copy_late(const char *timer)
{
    struct buf batch = {0};
    cr_assert(fixture_round(f, 1, &batch));
    record_timer(timer);
    fixture_forget(f);
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    buf_close(&w.log[0].batch);
    w.log[0] = (struct logged){f->at, batch};
    w.log_count = 1;
}

static void damage_last_record(void)
{
    const struct lane *lane = history_lane(f->m[0]);
    uint64_t key = lane_key(lane, lane->back - 1);
    struct poke p = poke_table(ROW_RECORD);
    cr_assert(poke_flip(&p, &key, sizeof key, 0));
    poke_end(&p);
}

/* 0 if the reader has fewer jobs. */
static uint64_t job_id(size_t number)
{
    const struct group *g =
        groups_named(f->m[0]->groups, bytes_str("$share/" ALL_READER));
    const struct group_entry *e =
        number < g->waiting.count ? ordered_nth(&g->waiting, number) : NULL;
    return e != NULL ? e->row.key : 0;
}

/* Later acknowledgements would otherwise remove the wrong jobs. */
Test(salvage, a_damaged_history_record_gives_no_job_another_id)
{
    scratch_make();
    w = (struct world){0};
    f = fixture_open();
    f->at.level = 3;
    record_timer("first");
    replay_history("shared_group/" TIMERS_READER, "$share/" TIMERS_READER);
    replay_history("shared_group/" ALL_READER, "$share/" ALL_READER);
    copy_late("second");
    cr_assert(history_lane(f->m[0])->pinned);
    copy_late("third");
    uint64_t second = job_id(1);
    cr_assert_neq(job_id(2), 0, "it has taken the third from the tail");

    struct salvage *s = run_salvage(damage_last_record, SIZE_MAX);
    cr_assert(job_id(1) == second || job_id(1) == 0);
    (void)fixture_refill(f);
    cr_assert(job_id(1) != 0 && job_id(2) == 0);
    salvage_destroy(s);
    fixture_close(f);
    scratch_remove();
}

/* ---- the ends of names */

/* Returns the state that the answer reports. */
static enum timeout_state cancel_timer(const char *name)
{
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = {.delayed = true,
                                          .delayed_id = bytes_str(name),
                                          .username = bytes_str("ann"),
                                          .client_id = bytes_str("c"),
                                          .message.topic = bytes_str("t")}};
    return (enum timeout_state)fixture_apply(f, 1, &c).timeout_state;
}

static void damage_ends(void)
{
    damage_row(ROW_ENDED);
}

Test(salvage, only_the_reported_ends_of_names_are_lost)
{
    static const char *const names[] = {"a", "b", "c"};
    uint64_t lost = 0;
    uint64_t repaired = 0;
    scratch_make();
    for (uint64_t seed = 1; seed <= 8; seed++) {
        rand_seed(&generator, seed);
        w = (struct world){0};
        f = fixture_open();
        f->at.level = seed % 2 == 0 ? 4 : NAMES_ON_DISK_LEVEL;
        for (size_t i = 0; i < 3; i++) {
            record_timer(names[i]);
            cr_assert_eq(cancel_timer(names[i]), TIMEOUT_NONE);
            f->at.stamp_ms += ENDED_SPAN_MS + 1; /* a page for each */
        }
        record_timer("pending");
        fixture_forget(f);
        struct salvage *s = run_salvage(damage_ends, SIZE_MAX);
        uint64_t known = 0;
        for (size_t i = 0; i < 3; i++) {
            known += cancel_timer(names[i]) == TIMEOUT_CANCELLED;
        }
        cr_assert_eq(known + salvage_report(s)->lost_name_pages, 3);
        cr_assert_eq(cancel_timer("pending"), TIMEOUT_NONE);
        cr_assert_eq(cancel_timer("pending"), TIMEOUT_CANCELLED);
        lost += salvage_report(s)->lost_name_pages;
        repaired += salvage_report(s)->repaired_rows;
        salvage_destroy(s);
        fixture_close(f);
    }
    scratch_remove();
    cr_assert(lost > 0 && repaired > 0 && lost + repaired == 8);
}

/* ---- job sets and latest_only, which count their records on disk */

#define SET_QUEUE "$share/g/t/+"
#define SET_SIZE  24u

static void apply_set_step(const char *topic, struct job_set_request request)
{
    bool opens = request.action == JOB_SET_OPEN;
    const struct command c = {
        .type = COMMAND_STEP,
        .publish = {.delayed = opens,
                    .delayed_id = bytes_str(opens ? "set" : ""),
                    .delay = opens ? 1000000 : 0,
                    .expiry_s = NEVER,
                    .step.set = request,
                    .message = {.topic = bytes_str(topic),
                                .payload = bytes_str("x"),
                                .qos = 1}}};
    cr_assert_eq(fixture_apply(f, 1, &c).reason, 0);
}

/* The last third of the jobs replace earlier ones. Returns the set's id. */
static uint64_t store_set(void)
{
    (void)fixture_setting(f, "queue_head_max", "4");
    (void)fixture_setting(f, "shared_group/g/t/+",
                          "declared=true latest_only=true");
    apply_set_step("done", (struct job_set_request){.action = JOB_SET_OPEN,
                                                    .number = SET_SIZE});
    for (uint32_t i = 0; i < SET_SIZE; i++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u", i < 16 ? i : i - 8);
        apply_set_step(
            topic, (struct job_set_request){JOB_SET_ADD, i, bytes_str("set")});
    }
    lane_repair_prepare(machine_lanes(f->m[1]));
    size_t cursor = 0;
    uint64_t id = 0;
    cr_assert_not_null(u64map_next(&f->m[0]->sets.by_id, &cursor, &id));
    return id;
}

static void damage_records(void)
{
    for (unsigned n = 0; n < 4; n++) {
        damage_row(ROW_RECORD);
    }
}

Test(salvage, no_set_and_no_topic_waits_for_a_lost_job)
{
    const struct command purge = {
        .type = COMMAND_DRAIN,
        .drain = {.group = bytes_str(SET_QUEUE), .max = SET_SIZE}};
    uint64_t losses = 0;
    scratch_make();
    for (uint64_t seed = 1; seed <= 4; seed++) {
        rand_seed(&generator, seed);
        w = (struct world){0};
        f = fixture_open();
        f->at.level = JOB_SETS_LEVEL;
        uint64_t id = store_set();
        fixture_forget(f);
        struct salvage *s = run_salvage(damage_records, SIZE_MAX);
        losses += salvage_report(s)->loss_count;
        for (unsigned round = 0; round < 2; round++) {
            cr_assert_not(fixture_apply(f, 1, &purge).ignored);
            (void)fixture_refill(f);
        }
        cr_assert(job_sets_get(&f->m[0]->sets, id)->is_due);
        cr_assert_eq(f->m[0]->latest.by_id.count, 0);
        salvage_destroy(s);
        fixture_close(f);
    }
    scratch_remove();
    cr_assert_gt(losses, 0, "the damage has hit something");
}

/* ---- the journals of removals */

static enum row_table journal = ROW_DELAYED_GONE;
static uint64_t lost_page;

static void damage_journal_page(void)
{
    struct poke p = poke_table(journal);
    (void)poke_flip(&p, &lost_page, sizeof lost_page, 1);
    (void)poke_flip(&p, &lost_page, sizeof lost_page, 9);
    poke_end(&p);
}

Test(salvage, a_lost_page_of_removals_revives_only_its_own_timers)
{
    enum { PAGES = 4, TIMERS = 20 }; /* too few removals for a sweep */
    char names[TIMERS][2] = {0};
    scratch_make();
    for (lost_page = 1; lost_page <= PAGES; lost_page++) {
        w = (struct world){0};
        f = fixture_open();
        f->at.level = 4;
        for (size_t i = 0; i < TIMERS; i++) {
            names[i][0] = (char)('a' + i);
            record_timer(names[i]);
        }
        fixture_forget(f);
        for (size_t i = 0; i < PAGES; i++) {
            cr_assert_eq(cancel_timer(names[i]), TIMEOUT_NONE);
            fixture_forget(f);
        }
        w.checkpoint = f->at;
        struct salvage *s = run_salvage(damage_journal_page, SIZE_MAX);
        cr_assert_eq(salvage_report(s)->lost_rows[ROW_DELAYED_GONE], 1);
        for (size_t i = 0; i < TIMERS; i++) {
            bool pending = i >= PAGES || i + 1 == lost_page;
            cr_assert_eq(cancel_timer(names[i]),
                         pending ? TIMEOUT_NONE : TIMEOUT_CANCELLED);
        }
        salvage_destroy(s);
        fixture_close(f);
    }
    scratch_remove();
}

Test(salvage, a_lost_page_of_removals_replaces_no_newer_retained_message)
{
    enum { PAGES = 3, TOPICS = 20 }; /* too few removals for a sweep */
    char topics[TOPICS][2] = {0};
    journal = ROW_RETAINED_GONE;
    scratch_make();
    for (lost_page = 1; lost_page <= PAGES; lost_page++) {
        w = (struct world){0};
        f = fixture_open();
        f->at.level = 4;
        for (size_t i = 0; i < TOPICS; i++) {
            topics[i][0] = (char)('a' + i);
            (void)PUBLISH(f, .topic = topics[i], .payload = "old",
                          .retain = true);
        }
        fixture_forget(f);
        for (size_t i = 0; i < PAGES; i++) {
            (void)PUBLISH(f, .topic = topics[i], .payload = "new",
                          .retain = true);
            (void)PUBLISH(f, .topic = topics[PAGES + i], .retain = true);
            fixture_forget(f);
        }
        w.checkpoint = f->at;
        struct salvage *s = run_salvage(damage_journal_page, SIZE_MAX);
        cr_assert_eq(salvage_report(s)->lost_rows[ROW_RETAINED_GONE], 1);
        const struct retained *all = f->m[0]->retained;
        cr_assert_eq(retained_count(all), TOPICS - PAGES + 1);
        for (size_t i = 0; i < PAGES; i++) {
            const struct retained_item *item =
                retained_get(all, bytes_str(topics[i]));
            cr_assert(
                bytes_equal_str(message_payload(item->body->message), "new"));
        }
        salvage_destroy(s);
        fixture_close(f);
    }
    scratch_remove();
}

static uint64_t retained_keys[6];

static void damage_two_retained_rows(void)
{
    struct poke p = poke_table(ROW_RETAINED);
    for (size_t i = 0; i < 2; i++) {
        (void)poke_flip(&p, &retained_keys[i], sizeof *retained_keys, 1);
        (void)poke_flip(&p, &retained_keys[i], sizeof *retained_keys, 9);
    }
    poke_end(&p);
}

Test(salvage, the_row_of_a_cleared_retained_message_is_no_loss)
{
    scratch_make();
    f = fixture_open();
    f->at.level = 4;
    for (size_t i = 0; i < sizeof retained_keys / sizeof *retained_keys; i++) {
        const char topic[] = {(char)('a' + i), '\0'};
        retained_keys[i] =
            PUBLISH(f, .topic = topic, .payload = "x", .retain = true).id;
    }
    fixture_forget(f);
    (void)PUBLISH(f, .topic = "a", .retain = true);
    fixture_forget(f);
    w.checkpoint = f->at;
    struct salvage *s = run_salvage(damage_two_retained_rows, SIZE_MAX);
    cr_assert_eq(salvage_report(s)->damaged_rows, 2);
    cr_assert_eq(reported(salvage_report(s), SALVAGE_RETAINED, 0), 1);
    cr_assert_eq(retained_count(f->m[0]->retained), 4);
    salvage_destroy(s);
    fixture_close(f);
    scratch_remove();
}

/* Connects the log's part of a salvage with the state machine's, and prints the
 * report. */
#include "admin/avocetd/salvage.h"

#include "base/text.h"
#include "broker/mqtt/levels.h"
#include "broker/replica/crash/crash.h"
#include "broker/state/ground/dedup.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/salvage/salvage.h"
#include "cluster/offline/salvage.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

struct attempt {
    struct salvage *state;
    struct skips *skips;
    const char *directory;
};

static struct salvage *state_of(void *attempt)
{
    return ((struct attempt *)attempt)->state;
}

static struct machine_at at_of(const struct cluster_entry *e)
{
    return (struct machine_at){.index = e->index,
                               .stamp_ms = e->stamp_ms,
                               .node = e->node,
                               .incarnation = e->incarnation,
                               .level = e->level};
}

static void missing(void *ctx, uint8_t table, uint64_t rows)
{
    salvage_note_missing(state_of(ctx), table, rows);
}

static int load(void *ctx, struct tables *from, struct tables *to, char *error)
{
    return salvage_load(state_of(ctx), from, to, error);
}

static void resume(void *ctx, const struct cluster_entry *checkpoint)
{
    const struct machine_at at = at_of(checkpoint);
    salvage_resume(state_of(ctx), &at);
}

static bool begin_work(void *ctx, struct command_place place,
                       const struct command *c,
                       const struct observed_message *message)
{
    const struct attempt *a = ctx;
    return !skips_claim(a->skips, salvage_machine(a->state), place, c,
                        message) &&
           crash_observer.begin(NULL, place, c, message);
}

static void apply(void *ctx, const struct cluster_entry *e)
{
    const struct machine_at at = at_of(e);
    crash_begin_entry(e->index);
    salvage_apply(state_of(ctx), &at, e->payload);
    crash_end_entry();
}

static void node_up(void *ctx, const struct cluster_entry *e, uint64_t node,
                    uint64_t incarnation)
{
    const struct machine_at at = at_of(e);
    machine_node_up(salvage_machine(state_of(ctx)), &at, node, incarnation);
}

static void node_down(void *ctx, const struct cluster_entry *e, uint64_t node,
                      uint64_t incarnation)
{
    const struct machine_at at = at_of(e);
    machine_node_down(salvage_machine(state_of(ctx)), &at, node, incarnation);
}

static void level_raised(void *ctx, const struct cluster_entry *e,
                         uint32_t level)
{
    const struct machine_at at = at_of(e);
    machine_level_raised(salvage_machine(state_of(ctx)), &at);
}

static void gap(void *ctx)
{
    salvage_gap(state_of(ctx));
}

static int finish(void *ctx, const struct cluster_entry *last,
                  struct bytes position, char *error)
{
    const struct machine_at at = at_of(last);
    const struct attempt *a = ctx;
    int rc = salvage_finish(a->state, &at, position, error);
    return rc != 0 ? rc : skips_save(a->skips, a->directory, error);
}

/* ---- the report */

static void print_loss(const struct salvage_loss *loss)
{
    static const char *const places[SALVAGE_PLACES] = {
        [SALVAGE_SESSION] = "of session",
        [SALVAGE_GROUP] = "of group",
        [SALVAGE_DEAD_LETTERS] = "of the dead letters of",
        [SALVAGE_OVERFLOW] = "over the limit of queue",
        [SALVAGE_RETAINED] = "retained on topic",
        [SALVAGE_DELAYED] = "delayed for topic",
        [SALVAGE_FANOUT] = "on the way to the subscribers of topic",
        [SALVAGE_WILL] = "as the will of client",
        [SALVAGE_MOVED_TO_SESSION] = "of a lost session to the client id",
        [SALVAGE_MOVED_TO_GROUP] = "of a lost queue or stream to the group",
    };
    struct buf name = {0};
    text_escape(&name, loss->name.len > 0 ? buf_bytes(&loss->name)
                                          : bytes_str("(unreadable)"));
    bool moved = loss->place >= SALVAGE_MOVED_TO_SESSION;
    printf("%s: %" PRIu64 " message%s %s %.*s\n", moved ? "moved" : "lost",
           loss->count, loss->count == 1 ? "" : "s", places[loss->place],
           (int)name.len, (const char *)name.data);
    buf_close(&name);
}

static void print_substitute_advice(const struct salvage_report *state)
{
    bool to_session = false;
    bool to_group = false;
    for (size_t i = 0; i < state->loss_count; i++) {
        to_session |= state->losses[i].place == SALVAGE_MOVED_TO_SESSION;
        to_group |= state->losses[i].place == SALVAGE_MOVED_TO_GROUP;
    }
    if (to_session) {
        puts("To consume the messages of a lost session, connect with the "
             "client id above, without a clean start. Then remove that session "
             "with avocetctl clients end.");
    }
    if (to_group) {
        puts("To consume the messages of a lost queue or stream, subscribe to "
             "the group above.");
    }
}

/* Returns whether there are any. */
static bool print_lost_rows(const struct salvage_report *state)
{
    static const char *const texts[TABLE_MAX] = {
        [ROW_SESSION] = "session(s); their clients start new ones",
        [ROW_SUBSCRIPTION] =
            "subscription(s), and their messages since the "
            "last checkpoint; make all clients subscribe again",
        [ROW_GROUP] = "group(s), and unless declared, their messages since the "
                      "last checkpoint; make all consumers subscribe again",
        [ROW_GROUP_MEMBER] =
            "member(s) of groups; make all consumers subscribe again",
        [ROW_SETTING] = "setting(s); before clients connect, check users, "
                        "permissions, bans, API keys, tenants, options such as "
                        "durable_queues, group policies, sinks and streams",
        [ROW_LANE] = "header(s) or write buffer(s) of backlogs",
        [ROW_DELAYED_GONE] = "list(s) of fired and cancelled delayed messages, "
                             "which may fire again",
        [ROW_RETAINED_GONE] =
            "list(s) of removed or replaced retained messages, "
            "which may return, or be reported as lost",
        [ROW_JOB_SET] = "job set(s), whose follow-up jobs come at their "
                        "deadlines, without counts",
        [ROW_LATEST] = "topic(s) of queues with latest_only, and perhaps their "
                       "newest jobs",
    };
    bool any = false;
    for (size_t table = 0; table < TABLE_MAX; table++) {
        if (state->lost_rows[table] > 0 && texts[table] != NULL) {
            printf("lost: %" PRIu64 " %s\n", state->lost_rows[table],
                   texts[table]);
            any = true;
        }
    }
    return any;
}

/* Returns whether anything may be lost. */
static bool print_losses(const struct salvage_report *state,
                         const struct offline_salvage_report *log)
{
    for (size_t i = 0; i < state->loss_count; i++) {
        print_loss(&state->losses[i]);
    }
    if (log->lost_entries > 0) {
        printf("lost: %" PRIu64 " log entr%s, from index %" PRIu64
               " on, with an unknown number of messages and other changes\n",
               log->lost_entries, log->lost_entries == 1 ? "y" : "ies",
               log->first_lost);
    }
    if (log->end_lost) {
        printf("lost: the log after index %" PRIu64
               ", if it went on, with an unknown number of messages and other "
               "changes\n",
               log->index);
    }
    if (state->lost_key_pages > 0) {
        printf("lost: up to %" PRIu64
               " deduplication keys; their messages can be published again\n",
               state->lost_key_pages * DEDUP_PAGE_KEYS);
    }
    if (state->lost_name_pages > 0) {
        printf("lost: how up to %" PRIu64
               " time-outs have ended; their names can be used again, "
               "and a reused name can report its earlier end\n",
               state->lost_name_pages * ENDED_PAGE_NAMES);
    }
    if (state->refused_messages > 0) {
        printf("lost: up to %" PRIu64
               " later message(s) that the replay of the log refused\n",
               state->refused_messages);
    }
    return state->loss_count > 0 || log->lost_entries > 0 || log->end_lost ||
           state->refused_messages > 0 || state->lost_key_pages > 0 ||
           state->lost_name_pages > 0;
}

static void print_report(const struct offline_options *opt,
                         const struct attempt *a,
                         const struct offline_salvage_report *log)
{
    const struct salvage_report *state = salvage_report(a->state);
    const char *directory = a->directory;
    printf("damaged rows in the state: %" PRIu64 "\n", state->damaged_rows);
    if (state->repaired_rows + log->repaired_entries > 0) {
        printf("repaired: one flipped bit each in %" PRIu64
               " row(s) and %" PRIu64 " log write(s)\n",
               state->repaired_rows, log->repaired_entries);
    }
    skips_print(a->skips, directory);
    bool lossy = print_lost_rows(state) || a->skips->count > 0;
    lossy = print_losses(state, log) || lossy;
    if (state->skipped_commands > 0) {
        puts("warning: recent acknowledgements could not be replayed, so "
             "consumers and sinks may receive messages again, also at QoS 2, "
             "and a job may get a second result");
    }
    print_substitute_advice(state);
    printf("%s %s, up to log index %" PRIu64 "; %s is unchanged\n"
           "To use the copy, move the directories log and state out of %s, "
           "move those of %s there, and start the node.\n",
           lossy ? "everything else was saved to"
                 : "no loss was found; the data was saved to",
           directory, log->index, opt->data_dir, opt->data_dir, directory);
}

/* LMDB trusts the structure of its pages, so damage there ends in a failed
 * assertion or a bad address. Nothing is left that a new attempt cannot use. */
static void on_crash(int sig)
{
    static const char text[] =
        "avocetd: cannot salvage: unless an error above names another cause, "
        "the structure of a data file is damaged; restore a backup\n";
    ssize_t ignored = write(STDERR_FILENO, text, sizeof text - 1);
    (void)ignored;
    _exit(1);
}

static void explain_crashes(void)
{
    static const int signals[] = {SIGABRT, SIGBUS, SIGSEGV};
    const struct sigaction action = {.sa_handler = on_crash};
    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        (void)sigaction(signals[i], &action, NULL); /* cannot fail */
    }
}

int daemon_salvage(const struct offline_options *opt, const char *directory,
                   struct skips *skips, char *error)
{
    static const struct cluster_events events = {.apply = apply,
                                                 .node_up = node_up,
                                                 .node_down = node_down,
                                                 .level = level_raised};
    struct attempt attempt = {salvage_create(), skips, directory};
    const struct machine_observer observer = {
        .begin = begin_work, .end = crash_observer.end, .ctx = &attempt};
    salvage_observe(attempt.state, &observer);
    const struct offline_salvager salvager = {.missing = missing,
                                              .load = load,
                                              .resume = resume,
                                              .events = &events,
                                              .gap = gap,
                                              .finish = finish,
                                              .ctx = &attempt,
                                              .level_max = MACHINE_LEVEL_MAX};
    struct offline_salvage_report log;
    explain_crashes();
    crash_watch_salvage();
    crash_attach_thread();
    int rc = offline_salvage(opt, directory, &salvager, &log, error);
    if (rc == 0) {
        print_report(opt, &attempt, &log);
    }
    salvage_destroy(attempt.state);
    return rc;
}

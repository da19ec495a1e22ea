/* What a full backlog does, by receiver, class of message, fill and feature
 * level. It uses only commands, so it also runs against a release's library. */
#include "broker/mqtt/levels.h"
#include "broker/state/model/sinks.h"
#include "tests/broker/state/queue_world.h"

#define QUEUE "$queue/t/#"

enum receiver {
    ONLINE_SESSION,
    OFFLINE_SESSION, /* with a long backlog */
    DECLARED,        /* a group without members */
    LETTER_TOPIC,    /* the same, with a dead_letter topic and an empty head */
    SINK,
    SERVED_SHARE, /* its member is persistent and hangs */
    SERVED_QUEUE,
    OFFLINE_QUEUE,
    VACANT_QUEUE,
    DORMANT_QUEUE,  /* vacant for two hours */
    CLEAN_SHARE,    /* its member is clean and hangs */
    LEFTOVER,       /* the same group after its member has left */
    SMALL_LEFTOVER, /* it is smaller than the room between 45 and 50 % */
    RECEIVERS
};
enum kind { ORDINARY, RESULT, PAYMENT, TIMEOUT, WILL, KINDS };

/* Percent of the disk bound. At 0, the backlog is at its own bound instead. */
static const unsigned fills[] = {35, 45, 50, 58, 75, 90, 102, 107, 115, 0};
#define FILLS (sizeof fills / sizeof fills[0])

/* One word for each kind, and in it one letter for each fill: the message is
 * stored (.), refused (R), waits (w), or this receiver skips it (s). */
static const struct decisions {
    enum receiver receiver;
    uint32_t first_level, last_level;
    const char *outcomes;
} table[] = {
    /* clang-format off */
    /*                        ordinary   result     payment    time-out   will */
    {ONLINE_SESSION,  9,  9, "......RRRs ......RRRR ........RR ......www. .........."},
    {ONLINE_SESSION, 10, 10, ".....sssss .....RRRRR ........RR ......www. .........."},
    {OFFLINE_SESSION, 9,  9, "....ssssss ....RRRRRR ........RR ....ssssss ....ssssss"},
    {OFFLINE_SESSION,10, 10, ".....sssss .....RRRRR ........RR .....sssss .....sssss"},
    {DECLARED,        9, 10, "......RRR. ......RRR. ........R. ......www. .........."},
    {LETTER_TOPIC,    9, 10, "......RRR. ........R. ........R. .......ww. .........."},
    {SINK,            9, 10, "......RRR. ......RRR. ........R. ......www. .........."},
    {SERVED_SHARE,    9, 10, ".....sssss .....RRRRR ........RR ......www. .........."},
    {SERVED_QUEUE,    9, 10, "......RRRR ......RRRR ........RR ......www. .........."},
    {OFFLINE_QUEUE,   9,  9, ".....sssss .....RRRRR ........RR .....ssss. .....sssss"},
    {OFFLINE_QUEUE,  10, 10, ".....sssss .....RRRRR ........RR ......sss. .....sssss"},
    {VACANT_QUEUE,    9,  9, ".....sssss .....RRRRR ........RR .....swww. .....sssss"},
    {VACANT_QUEUE,   10, 10, ".....sssss .....RRRRR ........RR ......www. .....sssss"},
    {DORMANT_QUEUE,   9,  9, "...sssssss ...RRRRRRR ...RRRRRRR ...ssssss. ...sssssss"},
    {DORMANT_QUEUE,  10, 10, ".....sssss .....RRRRR .....RRRRR ......sss. .....sssss"},
    {CLEAN_SHARE,    10, 10, ".....sssss .....RRRRR ........RR ......www. .........."},
    {LEFTOVER,       10, 10, ".sssssssss ......sss. ........s. ......www. .sssssssss"},
    {SMALL_LEFTOVER, 10, 10, "..ssssssss ......sss. ........s. ......www. ..ssssssss"},
    /* clang-format on */
};

static void set_number(const char *name, uint64_t value)
{
    char *text = mem_printf("%llu", (unsigned long long)value);
    (void)fixture_setting(f, name, text);
    mem_free(text);
}

static struct consumer subscribe(const char *client, const char *filter,
                                 uint32_t expiry_s)
{
    struct consumer c = {.node = 1, .conn = ++last_conn};
    c.session = OPEN(f, .node = 1, .conn = c.conn, .client = client,
                     .expiry_s = expiry_s, .receive_max = 1);
    (void)SUBSCRIBE(f, .node = 1, .conn = c.conn, .session = c.session,
                    .filter = filter, .qos = 1);
    return c;
}

static void disconnect(struct consumer c)
{
    (void)CLOSE(f, .node = 1, .conn = c.conn, .session = c.session);
}

static void add_sink(void)
{
    struct buf batch = {0};
    const struct sink_record record = {.filter = bytes_str("t/#"),
                                       .options = bytes_str("{}")};
    sink_propose_record(&batch, bytes_str("s"), &record);
    (void)fixture_batch(f, 1, buf_bytes(&batch));
    buf_close(&batch);
}

static void add_receiver(enum receiver receiver)
{
    switch (receiver) {
    case ONLINE_SESSION:
        (void)subscribe("r", "t/#", NEVER);
        break;
    case OFFLINE_SESSION:
        disconnect(subscribe("r", "t/#", NEVER));
        break;
    case DECLARED:
        set_policy("declared=true");
        break;
    case LETTER_TOPIC:
        set_policy("declared=true dead_letter=failed");
        set_number("queue_head_max", 1000);
        break;
    case SINK:
        add_sink();
        break;
    case SERVED_SHARE:
    case SERVED_QUEUE:
        (void)subscribe("r", receiver == SERVED_QUEUE ? QUEUE : GROUP, NEVER);
        break;
    case OFFLINE_QUEUE:
        disconnect(subscribe("r", QUEUE, NEVER));
        break;
    case VACANT_QUEUE:
    case DORMANT_QUEUE:
        disconnect(subscribe("r", QUEUE, 0));
        f->at.stamp_ms += receiver == DORMANT_QUEUE ? 7200000 : 0;
        break;
    case CLEAN_SHARE:
        (void)subscribe("r", GROUP, 0);
        break;
    case LEFTOVER:
    case SMALL_LEFTOVER:
        disconnect(subscribe("r", GROUP, 0));
        break;
    case RECEIVERS:
        cr_assert_fail();
    }
}

static uint64_t stored(void)
{
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(machine_groups(f->m[0]), &cursor)) != NULL) {
        if (bytes_equal_str(g->filter, "t/#")) {
            return group_unfinished(g);
        }
    }
    return backlog_of_session(f->m[0], session_of(f, "r").id)->count;
}

/* Creates what the message needs, and returns its command. */
static struct command prepare(enum kind kind)
{
    static char name[24];
    struct command c = {
        .type = kind == ORDINARY ? COMMAND_PUBLISH : COMMAND_STEP,
        .publish = {.expiry_s = NEVER,
                    .client_id = bytes_str("publisher"),
                    .message = {.topic = bytes_str("t/a"), .qos = 1}}};
    (void)snprintf(name, sizeof name, "n%llu", (unsigned long long)f->at.index);
    if (kind == RESULT) {
        char *group = mem_printf("$share/w/%s", name);
        const struct consumer worker = subscribe(name, group, NEVER);
        (void)PUBLISH(f, .topic = name, .qos = 1);
        const struct group *g =
            groups_named(machine_groups(f->m[0]), bytes_str(group));
        const struct group_member *member =
            groups_member_find(g->groups, g, worker.session);
        c.publish.step.job =
            container_of(member->entries.next, struct group_entry, link)
                ->row.key;
        c.publish.session = worker.session;
        c.publish.conn = worker.conn;
        mem_free(group);
    } else if (kind == PAYMENT) {
        (void)PUBLISH(f, .topic = "late", .payload = "x", .qos = 1,
                      .delayed = true, .delay_ms = 1000000, .name = name,
                      .username = "user");
        c.publish.step.digest = (struct pair){f->at.index, 1};
        c.publish.step.owner = bytes_str("user");
        c.publish.step.cancel = bytes_str(name);
    } else if (kind == TIMEOUT) {
        (void)PUBLISH(f, .topic = "t/a", .qos = 1, .delayed = true,
                      .delay_ms = 1);
    } else if (kind == WILL) {
        uint64_t session = OPEN(f, .node = 1, .conn = ++last_conn,
                                .client = name, .will = "t/a", .will_qos = 1);
        c = (struct command){.type = COMMAND_CLOSED,
                             .closed = {.session = session, .conn = last_conn}};
    }
    return c;
}

/* Fires what the leader would. Returns the number of pending time-outs. */
static uint64_t fire(void)
{
    struct buf batch = {0};
    f->at.stamp_ms += 1000;
    if (machine_propose_fire(f->m[0], f->at.stamp_ms, 1, NULL, &batch)) {
        (void)fixture_batch(f, 1, buf_bytes(&batch));
    }
    buf_close(&batch);
    return delayed_count(machine_delayed(f->m[0]));
}

/* For all receivers. A message that its only receiver skips gets 0x97 too. */
static bool is_refused(struct machine_result result)
{
    cr_assert(!result.duplicate && !result.ignored);
    cr_assert(result.reason < 0x80 || result.reason == REASON_QUOTA_EXCEEDED);
    return result.reason == REASON_QUOTA_EXCEEDED &&
           effects_of(f, EFFECT_PUBLISH) == 0;
}

static char outcome_of(enum kind kind, unsigned fill)
{
    uint64_t timeouts = fire();
    const struct command c = prepare(kind);
    const char *bound = fill != 0 ? "queue_disk_max" : "backlog_bytes_max";
    set_number(bound,
               fill != 0 ? fixture_backlog(f).disk_bytes * 100 / fill : 1);
    uint64_t before = stored();
    char outcome = 's';
    if (kind == TIMEOUT && fire() > timeouts) {
        outcome = 'w';
    } else if (kind != TIMEOUT && is_refused(fixture_apply(f, 1, &c))) {
        outcome = 'R';
    }
    if (stored() > before) {
        cr_assert_eq(outcome, 's');
        outcome = '.';
    }
    set_number(bound, 0);
    return outcome;
}

static unsigned backlog_of(enum receiver receiver)
{
    if (receiver == SMALL_LEFTOVER) {
        return 3;
    }
    return receiver == OFFLINE_SESSION ? 1001 : 270;
}

static void expect_decisions(const struct decisions *row, uint32_t level)
{
    world_open();
    f->at.level = level;
    (void)fixture_setting(f, "durable_queues", "true");
    (void)fixture_setting(f, "tenant_share", "100");
    (void)fixture_setting(f, "shared_group/other/fill", "declared=true");
    set_number("queue_head_max", 1);
    unsigned others = row->receiver == SMALL_LEFTOVER ? 500 : 200;
    for (unsigned i = 0; i < others; i++) {
        (void)PUBLISH(f, .topic = "fill", .qos = 1);
    }
    add_receiver(row->receiver);
    publish_jobs(1, backlog_of(row->receiver), 1);
    char outcomes[KINDS * (FILLS + 1)];
    char *next = outcomes;
    for (enum kind kind = ORDINARY; kind < KINDS; kind++) {
        for (size_t i = 0; i < FILLS; i++) {
            *next++ = outcome_of(kind, fills[i]);
        }
        *next++ = ' ';
    }
    next[-1] = '\0';
    cr_expect_str_eq(outcomes, row->outcomes, "receiver %u, level %u: %s",
                     row->receiver, level, outcomes);
    world_close();
}

Test(admission, every_decision_is_as_in_the_table)
{
    (void)unsetenv("AVOCET_TEST_LEVEL"); /* the table has both levels */
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        for (uint32_t level = table[i].first_level;
             level <= table[i].last_level && level <= MACHINE_LEVEL_MAX;
             level++) {
            expect_decisions(&table[i], level);
        }
    }
}

Test(admission, the_table_has_the_highest_level)
{
    bool covered[RECEIVERS] = {false};
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        covered[table[i].receiver] |= table[i].last_level >= MACHINE_LEVEL_MAX;
    }
    for (unsigned i = 0; i < RECEIVERS; i++) {
        cr_expect(covered[i], "receiver %u has no row for level %u", i,
                  MACHINE_LEVEL_MAX);
    }
}

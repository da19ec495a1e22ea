/* The levels at which policies and bounds stop costing messages, and the
 * forecasts that precede a loss. */
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/backlog/space_forecast.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/settings.h"
#include "broker/state/model/streams.h"
#include "tests/broker/state/levels/both_sides.h"

#define HOUR_MS UINT64_C(3600000)
#define WEEK_MS (SHARE_QUEUE_LINGER_S * UINT64_C(1000))
#define QUEUE   "$queue/t/#"

static void set_number(const char *name, uint64_t value)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)value);
    set_limit(name, text);
}

/* Returns the session, which subscribes and disconnects. */
static uint64_t visit(const char *subscription, uint32_t expiry_s)
{
    uint64_t conn = ++last_conn;
    uint64_t session = OPEN(f, .node = 1, .conn = conn, .client = "visitor",
                            .expiry_s = expiry_s);
    (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = session,
                    .filter = subscription, .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = conn, .session = session);
    return session;
}

/* ---- the end of a group */

/* Three jobs have waited for two hours when the policy changes. */
static void change_policy(const char *before, const char *after)
{
    set_limit(SHARE_DEFAULTS_SETTING, "true");
    set_policy(before);
    (void)visit(GROUP, 0);
    publish_jobs(1, 3, 1);
    pass_ms(2 * HOUR_MS);
    set_policy(after);
    fixture_reload(f, 1);
}

static void expect_end(uint64_t in_ms)
{
    pass_ms(in_ms - 1000);
    cr_assert_eq(read_letters(GROUP), 0);
    pass_ms(1000);
    cr_assert_eq(read_letters(GROUP), 3);
}

Test(space_levels, jobs_outlast_the_policy_durable, .init = open_previous,
     .fini = world_close)
{
    change_policy("durable=true", "durable=false");
    /* Without an end, it had the promise of a week from the change. */
    expect_end(WEEK_MS - (HAS_LEVEL(NO_AGE_LIMIT_LEVEL) ? 0 : 2 * HOUR_MS));
}

Test(space_levels, jobs_outlast_a_shorter_linger, .init = open_previous,
     .fini = world_close)
{
    change_policy("linger_s=86400", "linger_s=60");
    set_policy("");
    expect_end(22 * HOUR_MS);
}

Test(space_levels, jobs_outlast_a_declaration, .init = open_previous,
     .fini = world_close)
{
    change_policy("declared=true linger_s=60", "linger_s=60");
    expect_end(WEEK_MS);
}

Test(space_levels, jobs_outlast_a_pause, .init = open_previous,
     .fini = world_close)
{
    change_policy("durable=true paused=true", "paused=false linger_s=60");
    expect_end(WEEK_MS);
}

Test(space_levels, jobs_outlast_durable_queues, .init = open_previous,
     .fini = world_close)
{
    set_limit(SHARE_DEFAULTS_SETTING, "true");
    (void)visit(QUEUE, 0);
    publish_jobs(1, 3, 1);
    set_limit(SHARE_DEFAULTS_SETTING, "false");
    pass_ms(WEEK_MS - 1000);
    cr_assert_eq(read_letters(QUEUE), 0);
}

Test(space_levels, a_new_policy_applies_after_a_consumer, .fini = world_close)
{
    open_at_level(KEPT_END_LEVEL);
    change_policy("durable=true", "linger_s=60");
    (void)visit(GROUP, 0);
    cr_assert_eq(groups_linger_end_ms(the_group()), f->at.stamp_ms + 60000);
}

Test(space_levels, a_new_policy_applies_after_a_purge, .fini = world_close)
{
    open_at_level(KEPT_END_LEVEL);
    change_policy("durable=true", "linger_s=60");
    const struct command purge = {
        .type = COMMAND_DRAIN, .drain = {.group = bytes_str(GROUP), .max = 10}};
    cr_assert_not(fixture_apply(f, 1, &purge).ignored);
    fixture_reload(f, 1);
    pass_ms(1000);
    cr_assert_null(groups_named(machine_groups(f->m[0]), bytes_str(GROUP)));
}

/* ---- bridges */

#define BRIDGE "local.up"

/* Returns how many of them the bridge has stored. */
static uint64_t bring_in(unsigned count)
{
    char name[BRIDGE_SETTING_SIZE];
    struct buf value = {0};
    const struct bridge_record record = {.local_id = bytes_str(BRIDGE)};
    bridge_record_encode(&value, &record);
    store_setting(bridge_setting_name(name, record.local_id), &value);
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = {.bridged = true,
                                          .client_id = record.local_id,
                                          .expiry_s = NEVER,
                                          .message = {.topic = bytes_str("t/a"),
                                                      .payload = bytes_str("1"),
                                                      .qos = 1}}};
    for (unsigned i = 0; i < count; i++) {
        note_effects();
        cr_assert_lt(fixture_apply(f, 1, &c).reason, REASON_UNSPECIFIED);
    }
    return bridge_incoming_of(f->m[0], record.local_id).messages;
}

Test(space_levels, no_bridge_waits_for_drop_newest, .init = open_previous,
     .fini = world_close)
{
    set_policy("declared=true max_messages=3 overflow=drop_newest");
    cr_assert_eq(bring_in(10), 0);
    cr_assert_eq(group_waiting(the_group()), 3);
}

Test(space_levels, no_bridge_waits_for_drop_oldest, .init = open_previous,
     .fini = world_close)
{
    set_limit("backlog_bytes_max", "1");
    set_policy("linger_s=60 overflow=drop_oldest");
    (void)visit(GROUP, 0);
    cr_assert_eq(bring_in(10), 0);
}

Test(space_levels, a_bridge_waits_for_a_session_beside_drop_newest,
     .init = open_previous, .fini = world_close)
{
    set_limit("backlog_bytes_max", "1");
    set_policy("declared=true max_messages=1 overflow=drop_newest");
    (void)visit("t/#", NEVER);
    cr_assert_eq(bring_in(10), 9);
}

/* ---- streams */

#define STREAM_BYTES UINT64_C(100000)
#define RETENTION_MS HOUR_MS

static struct stream_info stream(void)
{
    struct stream_info info;
    cr_assert(stream_find(f->m[0], bytes_str("s"), &info));
    return info;
}

static void define_stream(void)
{
    struct buf batch = {0};
    stream_propose_record(&batch, bytes_str("s"),
                          &(struct stream_record){.filter = bytes_str("t/#"),
                                                  .retention_ms = RETENTION_MS,
                                                  .max_bytes = STREAM_BYTES});
    cr_assert_not(fixture_batch(f, 1, buf_bytes(&batch)).ignored);
    buf_close(&batch);
}

/* Returns how many messages were reported as evicted. */
static uint64_t trim(void)
{
    uint64_t evicted = 0;
    note_effects();
    while (fixture_refill_once(f)) {
        evicted += dropped_of(f, COUNTER_STREAMS_EVICTED);
        note_effects();
    }
    return evicted;
}

/* Publishes until the stream has this much, and returns how many. */
static unsigned fill_stream(uint64_t bytes)
{
    unsigned count = 0;
    for (; stream().bytes < bytes; count++) {
        (void)publish_sized(0, "t/a", 200, NEVER);
    }
    return count;
}

Test(space_levels, a_stream_reports_only_its_early_losses,
     .init = open_previous, .fini = world_close)
{
    define_stream();
    (void)fill_stream(STREAM_BYTES * 2);
    cr_assert_eq(trim(), 0, "its own max_bytes");
    f->at.stamp_ms += RETENTION_MS + 60000;
    cr_assert(trim() == 0 && stream().messages == 0, "its own retention");

    unsigned old = fill_stream(STREAM_BYTES / 50);
    f->at.stamp_ms += RETENTION_MS + 60000;
    unsigned young = fill_stream(STREAM_BYTES / 100 * 99);
    cr_assert_leq(stream().bytes, STREAM_BYTES);
    cr_assert_eq(space_forecast_at(f->m[0], 10 * STREAM_BYTES).stream_bytes, 0);
    cr_assert_gt(space_forecast_at(f->m[0], 2 * STREAM_BYTES).stream_bytes, 0);
    set_number("queue_disk_max", 2 * STREAM_BYTES);
    uint64_t evicted = trim();
    cr_assert(old > 0 && stream().messages < young);
    cr_assert_eq(evicted, young - stream().messages);
}

Test(space_levels, a_stream_is_at_risk_before_it_loses, .fini = world_close)
{
    open_at_level(STREAM_EVICTION_LEVEL);
    set_number("queue_disk_max", 2 * STREAM_BYTES);
    define_stream();
    const struct group *g = groups_named(machine_groups(f->m[0]),
                                         bytes_str("$share/$stream.s/t/#"));
    unsigned warned = 0;
    while (trim() == 0) {
        warned +=
            space_outlook_of_group(f->m[0], g).risk == BACKLOG_RISK_STREAM;
        cr_assert(warned == 0 || space_may_have_risks(f->m[0]));
        (void)publish_sized(0, "t/a", 200, NEVER);
    }
    cr_assert(warned > stream().messages / 10 &&
              warned < stream().messages / 4);
}

/* ---- keys */

Test(space_levels, the_limit_of_keys_has_its_own_setting, .init = open_previous,
     .fini = world_close)
{
    set_limit("queue_memory_auto", "268435456");
    set_limit(ENDED_MEMORY_SETTING, "800000000");
    set_limit(DEDUP_MEMORY_SETTING, "400000000");
    cr_assert_eq(fixture_backlog(f).dedup_max, 5000000);
}

/* ---- time-outs on full disks */

static void schedule(const char *topic)
{
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = {.delayed = true,
                                          .delay = 500,
                                          .expiry_s = NEVER,
                                          .message = {.topic = bytes_str(topic),
                                                      .payload = bytes_str("1"),
                                                      .qos = 1}}};
    cr_assert_eq(fixture_apply(f, 1, &c).reason, REASON_SUCCESS);
}

static uint64_t fire_due(void)
{
    struct buf fire = {0};
    f->at.stamp_ms += 1000;
    while (machine_propose_fire(f->m[0], f->at.stamp_ms, 256, NULL, &fire)) {
        (void)fixture_batch(f, 1, buf_bytes(&fire));
        buf_clear(&fire);
    }
    buf_close(&fire);
    return delayed_holds_count(delayed_holds(machine_delayed(f->m[0])));
}

Test(space_levels, full_disks_hold_only_the_time_outs_that_need_them,
     .init = open_previous, .fini = world_close)
{
    set_limit("queue_head_max", "2");
    set_policy("declared=true");
    set_limit(SHARE_SETTING "/other/u", "declared=true");
    set_limit(FULL_DISKS_SETTING, "1");
    for (unsigned n = 0; n < 5; n++) {
        schedule("t/a");
    }
    schedule("u");
    cr_assert_eq(fire_due(), 3);
    const struct groups *groups = machine_groups(f->m[0]);
    cr_assert_eq(
        group_waiting(groups_named(groups, bytes_str("$share/other/u"))), 1);
    fixture_reload(f, 1);
    set_limit(FULL_DISKS_SETTING, "");
    cr_assert_eq(fire_due(), 0);
    cr_assert_eq(group_waiting(the_group()), 5);
}

/* ---- the outlook of a backlog */

/* Publishes until the receiver misses a message. The session is 0 for QUEUE. */
static void expect_warning(uint64_t session, enum backlog_risk risk)
{
    unsigned stored = 0;
    unsigned warned = 0;
    struct backlog_outlook outlook = {0};
    set_limit("queue_head_max", "1");
    do {
        cr_assert_not(outlook.is_skipped, "it has just stored a message");
        outlook = session != 0
                      ? space_outlook_of_session(f->m[0], session)
                      : space_outlook_of_group(
                            f->m[0], groups_named(machine_groups(f->m[0]),
                                                  bytes_str(QUEUE)));
        warned += outlook.risk == risk;
        cr_assert(warned == 0 || space_may_have_risks(f->m[0]));
        stored++;
    } while (publish_sized(0, "t/a", 200, NEVER).reason == 0);
    cr_assert(outlook.is_skipped && outlook.bytes > 0);
    cr_assert(warned > stored / 7 && warned < stored / 2, "%u of %u", warned,
              stored);
}

static void open_current(void)
{
    open_at_level(MACHINE_LEVEL_MAX);
}

TestSuite(outlook, .init = open_current, .fini = world_close);

Test(outlook, an_offline_session_is_warned_of_the_disk)
{
    set_number("queue_disk_max", 600000);
    expect_warning(visit("t/#", NEVER), BACKLOG_RISK_CLUSTER);
}

Test(outlook, an_offline_session_is_warned_of_its_own_bound)
{
    set_number("backlog_bytes_max", 50000);
    expect_warning(visit("t/#", NEVER), BACKLOG_RISK_OWN);
}

Test(outlook, a_dormant_queue_is_warned_of_its_lower_mark)
{
    set_number("queue_disk_max", 100000);
    set_limit(SHARE_DEFAULTS_SETTING, "true");
    (void)visit(QUEUE, 0);
    pass_ms(HOUR_MS);
    expect_warning(0, BACKLOG_RISK_CLUSTER);
}

Test(outlook, a_declared_group_has_no_risk)
{
    set_number("queue_disk_max", 100000);
    set_limit("queue_head_max", "1");
    set_policy("declared=true");
    while (publish_sized(0, "t/a", 200, NEVER).reason == 0) {
    }
    cr_assert_eq(space_outlook_of_group(f->m[0], the_group()).risk,
                 BACKLOG_RISK_NONE);
    cr_assert(space_forecast_at(f->m[0], 100000).refuses);
}

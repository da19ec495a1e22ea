/* Owners of sessions and of delayed messages, and REVOKE. */
#include "broker/mqtt/levels.h"
#include "broker/state/commands/revoke.h"
#include "broker/state/ground/import_record.h"
#include "broker/state/model/purged_logins.h"
#include "tests/broker/state/machine_fixture.h"

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
    f->at.level = 3;
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(owners, .init = setup, .fini = teardown);

/* ---- sessions */

static uint8_t open_as(const char *user, uint64_t node, uint32_t expiry_s)
{
    struct command c = open_command(&(struct open_options){
        .conn = f->at.index, .client = "c", .expiry_s = expiry_s});
    c.open.username = bytes_str(user);
    c.open.same_user = true;
    return fixture_apply(f, node, &c).reason;
}

static void assert_refused(const char *user)
{
    uint64_t conn = f->at.index;
    cr_assert_eq(open_as(user, 2, 60), REASON_NOT_AUTHORIZED);
    cr_assert_eq(f->count, 1, "nothing else happens");
    cr_assert_eq(effect_at(f, EFFECT_CLOSE, 0)->conn, conn);
}

static void close_session(void)
{
    const struct machine_session s = session_of(f, "c");
    (void)CLOSE(f, .node = s.node, .conn = s.conn, .session = s.id);
}

Test(owners, a_session_has_its_user_until_it_expires)
{
    cr_assert_eq(open_as("a", 1, 60), 0);
    assert_refused("b");
    close_session();
    fixture_reload(f, 0);
    f->at.stamp_ms += 59999;
    assert_refused("b");
    assert_refused("");
    f->at.stamp_ms++;
    cr_assert_eq(open_as("b", 2, 60), 0);
    cr_assert(!effect_at(f, EFFECT_OPENED, 0)->present);
}

Test(owners, a_lost_node_frees_only_a_transient_session)
{
    cr_assert_eq(open_as("a", 1, 0), 0);
    fixture_down(f, 1, 1);
    cr_assert_eq(open_as("b", 2, 60), 0);
    fixture_down(f, 2, 1);
    fixture_up(f, 2, 2);
    f->at.incarnation = 2;
    assert_refused("a");
}

Test(owners, a_pending_takeover_keeps_its_place)
{
    cr_assert_eq(open_as("a", 1, 0), 0);
    cr_assert_eq(open_as("a", 2, 0), 0);
    assert_refused("b");
    fixture_down(f, 1, 1);
    assert_refused("b");
    (void)fixture_work(f);
    cr_assert_eq(session_of(f, "c").node, 2);
}

Test(owners, an_imported_session_without_a_user_goes_to_the_first)
{
    struct buf record = {0};
    import_record_encode(&record,
                         &(struct import_record){.type = IMPORT_SESSION,
                                                 .client_id = bytes_str("c"),
                                                 .session.expiry_s = NEVER});
    (void)fixture_apply(f, 1,
                        &(struct command){.type = COMMAND_IMPORT,
                                          .import = buf_bytes(&record)});
    buf_close(&record);
    cr_assert_eq(open_as("a", 1, 60), 0);
    cr_assert(effect_at(f, EFFECT_OPENED, 0)->present);
    assert_refused("b");
}

static uint8_t open_checked(const char *user, bool checked)
{
    struct command c = open_command(&(struct open_options){
        .conn = f->at.index, .client = "c", .expiry_s = 60});
    c.open.username = bytes_str(user);
    c.open.name_checked = checked;
    c.open.respects_owner = true;
    return fixture_apply(f, 1, &c).reason;
}

static void subscribe_and_close(void)
{
    const struct machine_session s = session_of(f, "c");
    (void)SUBSCRIBE(f, .node = 1, .conn = s.conn, .session = s.id,
                    .filter = "t", .qos = 1);
    close_session();
}

Test(owners, a_stored_session_binds_at_its_next_checked_login)
{
    f->at.level = CHECKED_SESSIONS_LEVEL;
    cr_assert_eq(open_checked("a", false), 0);
    subscribe_and_close();
    cr_assert_eq(open_checked("b", true), 0);
    close_session();
    fixture_reload(f, 0);
    cr_assert_eq(open_checked("a", true), REASON_NOT_AUTHORIZED);
    cr_assert_eq(open_checked("b", false), REASON_NOT_AUTHORIZED);
    cr_assert_eq(session_of(f, "c").version, 5);
    f->at.stamp_ms += 60000;
    cr_assert_eq(open_checked("a", true), 0, "it has expired");
}

Test(owners, an_empty_session_is_free_only_while_it_is_offline)
{
    f->at.level = CHECKED_SESSIONS_LEVEL;
    cr_assert_eq(open_checked("a", true), 0);
    cr_assert_eq(open_checked("b", true), REASON_NOT_AUTHORIZED);
    close_session();
    cr_assert_eq(open_checked("b", true), 0);
}

/* ---- delayed messages */

static uint8_t repeat(const char *user)
{
    return PUBLISH(f, .topic = "t", .payload = user, .username = user,
                   .delayed = true, .delay_ms = 1000, .every_s = 1)
        .reason;
}

static void delete_user(const char *user)
{
    const struct command c = {
        .type = COMMAND_REVOKE,
        .revoke = {.owner = bytes_str(user), .setting = bytes_str("account")}};
    (void)fixture_apply(f, 1, &c);
}

static uint64_t pending(void)
{
    return delayed_count(machine_delayed(f->m[0]));
}

/* Returns how many entries the leader needs. */
static size_t continue_revokes(void)
{
    size_t entries = 0;
    struct buf batch = {0};
    while (revoke_propose(f->m[0], f->at.stamp_ms, &batch)) {
        (void)fixture_batch(f, 1, buf_bytes(&batch));
        buf_clear(&batch);
        cr_assert_lt(++entries, 100);
    }
    buf_close(&batch);
    return entries;
}

Test(owners, many_repeating_messages_go_in_slices_and_none_fires)
{
    (void)fixture_setting(f, "account", "1");
    for (int i = 0; i < 1000; i++) {
        cr_assert_eq(repeat("a"), 0);
    }
    fixture_forget(f);
    delete_user("a");
    cr_assert_eq(machine_setting(f->m[0], bytes_str("account")).len, 0);
    cr_assert_eq(pending(), 1000 - 256);
    (void)fixture_setting(f, "account", "2");
    cr_assert_eq(repeat("a"), 0, "a new user of the same name");
    fixture_reload(f, 0);
    f->at.stamp_ms += 2000;
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0);
    cr_assert_eq(continue_revokes(), 2);
    cr_assert_eq(pending(), 1);
    fixture_fire(f, f->at.stamp_ms);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
}

Test(owners, a_repeating_message_that_follows_the_deletion_is_refused)
{
    delete_user("a");
    f->at.stamp_ms += REVOKE_GRACE_MS - 1;
    cr_assert_eq(continue_revokes(), 0);
    cr_assert_eq(repeat("a"), REASON_NOT_AUTHORIZED);
    cr_assert_eq(repeat("b"), 0);
    f->at.stamp_ms++;
    cr_assert_eq(repeat("a"), 0, "another source may know this name");
    cr_assert_eq(continue_revokes(), 1, "the tombstone goes");
    cr_assert_eq(pending(), 2);
}

static bool count_external(void *count, const struct machine_late *late)
{
    *(unsigned *)count += late->external_login;
    return true;
}

/* Stores a will and a delayed message of such a login, and returns how many of
 * them still show it after a restart. */
static unsigned external_logins_when_due(void)
{
    struct command c = open_command(
        &(struct open_options){.conn = 1, .client = "c", .expiry_s = 60});
    c.open.external_login = true;
    c.open.will = (struct command_will){.present = true,
                                        .delay_s = 1,
                                        .expiry_s = NEVER,
                                        .topic = bytes_str("will")};
    (void)fixture_apply(f, 1, &c);
    c = (struct command){.type = COMMAND_PUBLISH,
                         .publish = {.delayed = true,
                                     .delay = 1000,
                                     .expiry_s = NEVER,
                                     .external_login = true,
                                     .client_id = bytes_str("c"),
                                     .message.topic = bytes_str("t")}};
    (void)fixture_apply(f, 1, &c);
    close_session();
    fixture_reload(f, 0);

    unsigned count = 0;
    struct machine_judge judge = {count_external, &count, 2, false};
    struct buf out = {0};
    uint64_t due_ms = f->at.stamp_ms + 2000;
    cr_assert(machine_propose_fire(f->m[0], due_ms, 8, &judge, &out));
    cr_assert(machine_propose_expire(f->m[0], due_ms, 8, &judge, &out));
    cr_assert_eq(judge.left, 0);
    buf_close(&out);
    return count;
}

Test(owners, a_stored_message_remembers_an_external_login)
{
    cr_assert_eq(external_logins_when_due(), 2);
}

Test(owners, an_external_login_is_not_stored_below_level_3,
     RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(OWNERS_LEVEL);
    f->at.level = 2;
    cr_assert_eq(external_logins_when_due(), 0);
}

Test(owners, the_largest_of_many_owners_are_found)
{
    struct delayed_owners all = {0};
    const struct delayed_owner large = {.name = bytes_str("large")};
    const struct delayed_owner shrunk = {.name = bytes_str("shrunk")};
    for (unsigned i = 0; i < 4 * DELAYED_OWNERS_VISITS_MAX; i++) {
        const struct delayed_owner small = {.name = bytes_of(&i, sizeof i)};
        delayed_owners_add(&all, small, 0, false);
    }
    for (unsigned i = 0; i < 100; i++) {
        delayed_owners_add(&all, large, 0, false);
        delayed_owners_add(&all, shrunk, 0, false);
    }
    for (unsigned i = 0; i < 98; i++) {
        delayed_owners_remove(&all, shrunk, 0, false);
    }
    struct delayed_share top[3];
    cr_assert_eq(delayed_owners_top(&all, top, 3), 3);
    cr_assert(delayed_owner_equal(top[0].owner, large) && top[0].count == 100);
    cr_assert(delayed_owner_equal(top[1].owner, shrunk) && top[1].count == 2);
    cr_assert_eq(top[2].count, 1);

    static struct delayed_share every[DELAYED_OWNERS_VISITS_MAX + 1];
    cr_assert_eq(delayed_owners_top(&all, every, DELAYED_OWNERS_VISITS_MAX + 1),
                 DELAYED_OWNERS_VISITS_MAX);
    delayed_owners_close(&all);
}

Test(owners, the_largest_owners_are_listed_in_order)
{
    static const char *const users[] = {"a", "b", "c", "d", "e"};
    static const int counts[] = {2, 5, 1, 4, 3};
    for (size_t u = 0; u < 5; u++) {
        for (int i = 0; i < counts[u]; i++) {
            (void)repeat(users[u]);
        }
    }
    delete_user("d");
    fixture_reload(f, 1);
    struct delayed_share top[3];
    for (size_t i = 0; i < 2; i++) {
        const struct delayed *d = machine_delayed(f->m[i]);
        cr_assert_eq(delayed_owners_top(delayed_owners(d), top, 3), 3);
        cr_assert(bytes_equal_str(top[0].owner.name, "b") && top[0].count == 5);
        cr_assert(bytes_equal_str(top[1].owner.name, "e") && top[1].count == 3);
        cr_assert(bytes_equal_str(top[2].owner.name, "a") && top[2].count == 2);
    }
}

static void purge_user(const char *user)
{
    const struct command c = {.type = COMMAND_REVOKE,
                              .revoke = {.owner = bytes_str(user),
                                         .setting = bytes_str("account"),
                                         .purges = true}};
    (void)fixture_apply(f, 1, &c);
}

static uint64_t schedule_once(const char *user)
{
    return PUBLISH(f, .topic = "t", .payload = "x", .username = user,
                   .delayed = true, .delay_ms = 1000)
        .id;
}

static bool is_exempt(uint64_t id)
{
    struct delayed_view v;
    cr_assert(delayed_get(machine_delayed(f->m[0]), id, &v));
    return purged_logins_cover(f->m[0], &v);
}

Test(owners, a_purge_exempts_only_the_earlier_time_outs_of_its_user)
{
    f->at.level = LOGIN_PURGE_LEVEL;
    uint64_t before = schedule_once("a");
    uint64_t other = schedule_once("b");
    delete_user("b");
    purge_user("a");
    fixture_reload(f, 0);
    uint64_t after = schedule_once("a");
    purge_user("c");
    cr_assert(is_exempt(before));
    cr_assert_not(is_exempt(other));
    cr_assert_not(is_exempt(after));

    f->at.stamp_ms += 2000;
    fixture_fire(f, f->at.stamp_ms);
    purge_user("c");
    cr_assert_eq(machine_setting(f->m[0], bytes_str("purged_login/a")).len, 0);
}
